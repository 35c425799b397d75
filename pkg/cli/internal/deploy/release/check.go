package release

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/internal/daprtest/workflowcheck"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/podcheck"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/printable"
	"github.com/hyperdapr/dapr/pkg/quantity"
)

// rolloutTime is about how long the old pods of an app go on starting workflows after the check. The instances of the
// same time before it stand for those: an order that takes 50 ms is rarely unfinished during the check, but some are
// when the first new pod takes over.
const rolloutTime = time.Minute

// verdict is the result of replaying the unfinished workflows against a revision. Its findings have been shown.
type verdict struct {
	// broken has the IDs of the apps with instances that the revision would break, and unchecked those that may have some.
	broken, unchecked []string
}

// checkUpgrade returns an error unless the next revision fits the unfinished workflows, or the user accepts the risk.
func (d *Deployment) checkUpgrade(ctx context.Context, l *lock, next *helm.Release) error {
	if d.SkipCheck {
		return nil
	}
	running, err := d.runningApps(ctx)
	if err != nil {
		return err
	}
	if len(running) == 0 && l.wasDeployed {
		return d.confirm("The project has run here before. Its unfinished workflows cannot be checked while no app runs, and those that the code does not fit will stall. Continue?")
	}
	v, err := d.check(ctx, running, next, rolloutTime)
	switch {
	case err != nil:
		return err
	case len(v.broken) > 0:
		return fmt.Errorf("%w, because the new code would break workflows of %s that are unfinished or start during the rollout: "+
			"fix the code, wait until they have ended and none has started for a minute, or deploy it anyway with --skip-check",
			errDeclined, strings.Join(v.broken, ", "))
	case len(v.unchecked) > 0:
		return d.confirm("The unfinished workflows of %s could not be checked. Deploy anyway?", strings.Join(v.unchecked, ", "))
	}
	return nil
}

func (r *Release) runningApps(ctx context.Context) ([]appsv1.Deployment, error) {
	list, err := r.Cluster.Clientset.AppsV1().Deployments(r.Namespace).List(ctx, metav1.ListOptions{LabelSelector: projectchart.AppSelector(r.Name)})
	if err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}
	return list.Items, nil
}

// check replays the workflows of each running app whose code a revision would change: the unfinished ones, and those
// that are at most recent old.
func (d *Deployment) check(ctx context.Context, running []appsv1.Deployment, revision *helm.Release, recent time.Duration) (v verdict, err error) {
	objects, err := d.objectsOf(revision)
	if err != nil {
		return v, err
	}
	deployments := deploymentsIn(objects)
	for i := range running {
		appID := running[i].Name
		var next *unstructured.Unstructured // nil for an app that the revision removes
		if j := slices.IndexFunc(deployments, func(o *unstructured.Unstructured) bool { return o.GetName() == appID }); j >= 0 {
			next = deployments[j]
		}
		if next != nil && hasSameCode(&running[i], next) {
			continue
		}
		report, err := d.checkApp(ctx, appID, next, objects, recent)
		switch {
		case ctx.Err() != nil:
			return v, context.Cause(ctx)
		case err != nil:
			d.UI.Warning("The workflows of %s cannot be checked: %v", appID, printable.KeepLines(err))
			v.unchecked = append(v.unchecked, appID)
		case report.Breaks():
			v.broken = append(v.broken, appID)
		case report.Failed > 0:
			v.unchecked = append(v.unchecked, appID)
		}
		if err := report.Write(d.Out); err != nil {
			return v, err
		}
	}
	return v, nil
}

// hasSameCode compares what decides how an app replays a workflow. A variable may be a feature flag.
func hasSameCode(running *appsv1.Deployment, next *unstructured.Unstructured) bool {
	var typed appsv1.Deployment
	if projectchart.Convert(next.Object, &typed) != nil {
		return false
	}
	code := func(d *appsv1.Deployment) []any {
		c := podcheck.Container(&corev1.Pod{Spec: d.Spec.Template.Spec}, projectchart.AppContainer)
		if c == nil {
			return nil
		}
		return []any{c.Image, c.Command, c.WorkingDir, c.Env, c.EnvFrom, d.Spec.Template.Annotations[projectchart.EnvAnnotation]}
	}
	return reflect.DeepEqual(code(running), code(&typed))
}

// errFindings only makes the spinner show a failure.
var errFindings = errors.New("the check has findings")

// checkApp replays an app's workflows against a Deployment, which is nil for an app that is removed.
func (d *Deployment) checkApp(ctx context.Context, appID string, next *unstructured.Unstructured, objects []*unstructured.Unstructured, recent time.Duration) (report workflowcheck.Report, err error) {
	app, err := d.Checker.Open(ctx, appID, recent)
	if err != nil {
		return report, err
	}
	defer app.Close()
	switch {
	case len(app.Instances) == 0:
		return report, nil
	case next == nil:
		return workflowcheck.Removed(app.Source), nil
	}
	code := podcheck.Code{Objects: objects}
	if code.Pod, err = d.admit(ctx, next); err != nil {
		return report, err
	}
	if code.SecretFiles, err = d.secretData(ctx, projectchart.FilesSecret(d.Name)); err != nil {
		return report, err
	}
	done := d.UI.Spin(fmt.Sprintf("Replaying %s of %s in the image that would run them", quantity.Count(len(app.Instances), "workflow"), appID))
	report, err = d.Checker.Replay(ctx, app, code)
	if err == nil && report.Failed > 0 {
		done(errFindings)
	} else {
		done(err)
	}
	return report, err
}
