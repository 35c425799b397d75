package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// hold keeps new pods out, and then looks at the apps again, which may have changed since the plan.
func (m *Migration) hold(ctx context.Context) error {
	if err := m.holdPods(ctx); err != nil {
		return err
	}
	objects, err := m.readResources(ctx)
	if err != nil {
		return err
	}
	var seen Findings // with the plan
	apps, err := m.survey(ctx, checkResources(objects, &seen), &seen)
	if err == nil {
		m.record.Apps = apps
	}
	return err
}

// stopApps deletes the pods of all such apps together, because they may call each other's activities. Their controllers
// keep their settings, so neither an autoscaler nor a GitOps tool interferes.
func (m *Migration) stopApps(ctx context.Context) error {
	return until(ctx, func(ctx context.Context) error {
		byApp, err := m.listPods(ctx, m.record.Scope)
		if err != nil {
			return err
		}
		var pods []corev1.Pod
		for _, app := range m.record.Apps {
			if app.Move != Stop {
				continue
			}
			for _, pod := range byApp[app.String()] {
				pods = append(pods, *pod.Pod)
			}
		}
		return m.deletePods(ctx, pods, nil)
	})
}

// each calls do for the apps with a Move, one after the other and each with the timeout. After a failure it goes on only
// if the apps are down anyway.
func (m *Migration) each(ctx context.Context, move Move, doing string, do func(context.Context, App) error) error {
	var errs []error
	for _, app := range m.record.Apps {
		if app.Move != move || !app.Ready || slices.Contains(m.Skip, app.String()) {
			continue
		}
		done := m.report.Spin(doing + " " + app.String())
		err := m.limited(ctx, func(ctx context.Context) error { return do(ctx, app) })
		done(err)
		if err == nil {
			continue
		}
		errs = append(errs, fmt.Errorf("app %s: %w\nTo go on without this app, add --skip-app %[1]s", app, err))
		if move == Roll || ctx.Err() != nil {
			break
		}
	}
	return errors.Join(errs...)
}

// warnOf reports why a pod cannot start.
func (m *Migration) warnOf(t kubernetes.Problem) { m.report.Warning("%s", t) }

// readyPods returns those of an app, or an error if there are none yet. stuck gets what keeps them from starting.
func (m *Migration) readyPods(ctx context.Context, app App, stuck func(kubernetes.Problem)) ([]sidecarPod, error) {
	byApp, err := m.listPods(ctx, app.Namespace)
	if err != nil {
		return nil, err
	}
	pods := byApp[app.String()]
	if ready := slices.DeleteFunc(slices.Clone(pods), func(p sidecarPod) bool { return installer.StartTime(p.Pod) == 0 }); len(ready) > 0 {
		return ready, nil
	}
	problems, err := m.cluster.AppProblems(ctx, app.Namespace, app.ID)
	if err != nil {
		return nil, err
	}
	why := errors.New(`none of its pods is ready; see "dapr doctor -k"`)
	if len(pods) == 0 {
		why = fmt.Errorf(`it has no pod; see "kubectl get events -n %s"`, app.Namespace)
	}
	for _, t := range problems {
		if err := t.Err(); err != nil {
			return nil, hopelessError{err}
		}
		if !strings.Contains(t.Message, holdMessage) { // the refusals of our own guard outlast it
			stuck(t)
			why = errors.New(t.String())
		}
	}
	if len(pods) == 0 {
		why = errors.Join(why, m.wakeControllers(ctx))
	}
	return nil, why
}

func (m *Migration) recoverApps(ctx context.Context) error {
	return m.each(ctx, Stop, "Waiting for", func(ctx context.Context, app App) error {
		stuck := kubernetes.Once(m.warnOf)
		return until(ctx, func(ctx context.Context) error {
			pods, err := m.readyPods(ctx, app, stuck)
			if err != nil || !app.Workflows {
				return err
			}
			for _, pod := range pods {
				if err = m.recoverWorkflows(ctx, app, pod); err == nil {
					break
				}
			}
			return err
		})
	})
}

// recoverWorkflows is "dapr workflow recover --all".
func (m *Migration) recoverWorkflows(ctx context.Context, app App, pod sidecarPod) error {
	sidecar, err := m.connect(ctx, pod)
	if err != nil {
		return err
	}
	engine, err := workflows.Open(ctx, sidecars.Set{sidecar}, app.Namespace)
	if err != nil {
		return err
	}
	defer engine.Close()
	change := workflows.Change{Action: workflowapi.Recover}
	unfinished, err := change.Narrow(workflowapi.Query{})
	if err != nil {
		return err
	}
	instances, err := engine.Select(ctx, change, unfinished)
	if err != nil {
		return err
	}
	var failed []workflows.Result
	err = engine.ApplyAll(ctx, change, instances, func(r workflows.Result) {
		if r.Err != nil {
			failed = append(failed, r)
		}
	})
	if err != nil {
		return err
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %s cannot be recovered, such as %s: %w", len(failed), quantity.Count(len(instances), "workflow instance"), failed[0].ID, failed[0].Err)
	}
	m.notes = append(m.notes, fmt.Sprintf("Recovered %s of the app %s. Purge those that had ended before yourself: their retention is not carried over",
		quantity.Count(len(instances), "workflow instance"), app))
	return nil
}

// restartApps marks each template with the time of the migration's start, so that a second run restarts no app twice.
func (m *Migration) restartApps(ctx context.Context) error {
	return m.each(ctx, Roll, "Restarting", func(ctx context.Context, app App) error {
		byApp, err := m.listPods(ctx, app.Namespace)
		if err != nil || len(byApp[app.String()]) == 0 { // it was removed or scaled to zero
			return err
		}
		return m.cluster.RestartApp(ctx, app.Namespace, app.ID, m.record.Started, m.warnOf)
	})
}

// notes returns what the user has to do for the apps that the migration has not finished.
func (r *record) notes(skip []string) []string {
	var notes []string
	for _, app := range r.Apps {
		skipped := slices.Contains(skip, app.String())
		hasPods := app.Ready || !app.Workflows
		switch {
		case app.Move == Leave && hasPods:
			notes = append(notes, fmt.Sprintf("The app %s still has Dapr's sidecar, because %s. Replace its pods", app, app.Why))
		case app.Move == Roll && skipped:
			notes = append(notes, fmt.Sprintf("The app %s may still have Dapr's sidecar. Replace its pods", app))
		}
		recovered := app.Move == Stop && app.Ready && !skipped
		if app.Unsure || app.Workflows && !recovered {
			notes = append(notes, fmt.Sprintf(`Workflows of the app %s wait until its worker runs with the new sidecar, and you run "dapr workflow recover -k -n %s --app-id %s --all"`, app, app.Namespace, app.ID))
		}
	}
	return notes
}
