// Package release installs, upgrades and removes a project in a cluster, as one Helm release.
//
// Beside the release, it keeps the Secrets of package projectchart, which survive its removal, and a Lease. All of them have
// the label of podapi.ManagedByLabel, and no object without that label or Helm's is ever changed. Each step can be
// repeated, so a command that was killed needs only to run again.
package release

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// UI shows the progress, and asks the user.
type UI interface {
	// Spin shows that a step runs until done is called.
	Spin(msg string) (done func(error))
	Info(format string, args ...any)
	Warning(format string, args ...any)
	// Confirm returns an error if the user cannot be asked.
	Confirm(question string) (bool, error)
}

// Release is a project in a cluster, which need not be installed.
type Release struct {
	Cluster         *kubernetes.Client
	Name, Namespace string
	UI              UI
	// Timeout bounds each wait for pods.
	Timeout time.Duration

	helm helm.Runner
	// executor is nil for the Cluster.
	executor executor
}

// errDeclined means that the user, a check or Helm has refused the change.
var errDeclined = errors.New("the release was not changed")

// open returns the newest revision, or nil.
func (r *Release) open(ctx context.Context) (*helm.Release, error) {
	if err := r.connect(); err != nil {
		return nil, err
	}
	current, err := r.helm.Status(ctx, r.Name)
	switch {
	case errors.Is(err, helm.ErrNoRelease):
		return nil, nil //nolint:nilnil // a missing release is not an error
	case err != nil:
		return nil, fmt.Errorf("read the release %s: %w", r.Name, err)
	}
	if err := r.checkChart(current); err != nil {
		return nil, err
	}
	return current, nil
}

// connect prepares Helm once. It sends no request.
func (r *Release) connect() error {
	if r.helm != nil {
		return nil
	}
	client, err := helm.New(r.Cluster.Getter(), r.Namespace, nil)
	if err == nil {
		r.helm = client
	}
	return err
}

// checkChart refuses the release of another program.
func (r *Release) checkChart(current *helm.Release) error {
	if current.Chart != projectchart.Name {
		return fmt.Errorf("the release %s in the namespace %s belongs to the chart %s: give the project another name or --namespace", r.Name, r.Namespace, current.Chart)
	}
	return nil
}

// openLocked is open for the holder of the lock. A killed command may have left its revision pending, which would block Helm.
func (r *Release) openLocked(ctx context.Context, l *lock) (*helm.Release, error) {
	current, err := r.open(ctx)
	if err != nil || current == nil || current.Status != helm.Pending {
		return current, err
	}
	if !l.wasAbandoned {
		return nil, fmt.Errorf("another program, such as helm, has been changing the release since %s: wait for it, or if it was interrupted, run \"helm rollback %s -n %s\"",
			current.Updated.Format(time.DateTime), r.Name, r.Namespace)
	}
	current.Status = helm.Failed
	return current, r.helm.Abandon(ctx, r.Name)
}

// objectsOf returns the objects of a revision, which may be nil.
func (r *Release) objectsOf(revision *helm.Release) ([]*unstructured.Unstructured, error) {
	if revision == nil {
		return nil, nil
	}
	objects, err := kubernetes.DecodeObjects([]byte(revision.Manifest))
	if err != nil {
		return nil, fmt.Errorf("read the objects of the release: %w", err)
	}
	for _, o := range objects {
		o.SetNamespace(r.Namespace)
	}
	return objects, nil
}

// requirePermissions checks those for the objects of a release, and those that are written as "VERB,VERB RESOURCE.GROUP".
func (r *Release) requirePermissions(ctx context.Context, objects []*unstructured.Unstructured, written ...string) error {
	written = append(written, "get,list,create,update,delete secrets", "get,create,update,patch leases.coordination.k8s.io", "list persistentvolumeclaims")
	for _, o := range objects {
		written = append(written, "get,create,patch,delete "+r.resourceOf(o))
	}
	var permissions []kubernetes.Permission
	for _, text := range written {
		verbs, name, _ := strings.Cut(text, " ")
		resource, group, _ := strings.Cut(name, ".")
		for verb := range strings.SplitSeq(verbs, ",") {
			permissions = append(permissions, kubernetes.Permission{Verb: verb, Group: group, Resource: resource, Namespace: r.Namespace})
		}
	}
	return r.Cluster.RequirePermissions(ctx, permissions)
}

// confirm returns nil only if the user says yes.
func (r *Release) confirm(format string, args ...any) error {
	yes, err := r.UI.Confirm(fmt.Sprintf(format, args...))
	if err == nil && !yes {
		return errDeclined
	}
	return err
}

// step shows a spinner while do runs.
func (r *Release) step(title string, do func() error) error {
	done := r.UI.Spin(title)
	err := do()
	done(err)
	return err
}

// instanceLabel has the name of the project.
const instanceLabel = "app.kubernetes.io/instance"

// ownLabels returns those of the objects beside the release.
func (r *Release) ownLabels() map[string]string {
	return map[string]string{podapi.ManagedByLabel: kubernetes.FieldManager, instanceLabel: r.Name}
}

func isOurs(labels map[string]string) bool {
	return labels[podapi.ManagedByLabel] == kubernetes.FieldManager
}
