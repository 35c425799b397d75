// Package migration moves a running cluster from Dapr to this program.
//
// A migration is a list of steps, each of which can be repeated. A ConfigMap records the last one that is done, so that
// another run continues there. Jobs are safe because at any time at most one scheduler serves sidecars: Dapr's is cut
// off from them before its jobs are read, and ours turns them away until it has those jobs. Until then, Dapr's volumes
// are current, and Undo can return to them.
package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// release is the name of Dapr's Helm release, and of ours.
	release      = "dapr"
	pollInterval = 500 * time.Millisecond
)

// Options are the settings of a migration.
type Options struct {
	// Namespace is the control plane's, or "" to search for it.
	Namespace string
	// Folder is where the backup goes. For a migration that has begun, "" means the directory of its first run.
	Folder string
	// Change edits the chart's values after they have been translated. It may be nil.
	Change func(helm.Values) error
	// Etcd is HOST:PORT of the user's own etcd, if Dapr's scheduler has its jobs there.
	Etcd string
	// Force goes on in spite of the problems that are not Fatal, and of jobs that the scheduler refuses.
	Force bool
	// Skip has apps as NAMESPACE/ID that are neither restarted nor waited for.
	Skip []string
	// Timeout bounds each step, and the restart of each app.
	Timeout time.Duration
}

// Migration is the move of one control plane.
type Migration struct {
	Options

	cluster   *kubernetes.Client
	installer *installer.ControlPlane
	report    installer.Reporter
	// dapr is empty in a run that continues another.
	dapr   installation.Foreign
	record record
	// notes are what the user has to do at the end.
	notes []string
}

// ErrNoDapr means that there is nothing to migrate.
var ErrNoDapr = errors.New("found no control plane of Dapr")

// Find looks for Dapr's control plane, or for a migration that has begun. It changes nothing.
func Find(ctx context.Context, cluster *kubernetes.Client, o Options, report installer.Reporter) (*Migration, error) {
	if _, err := cluster.ServerVersion(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	found, err := installation.FindForeign(ctx, cluster.Clientset, o.Namespace)
	switch {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, ErrNoDapr
	case len(found) > 1:
		return nil, fmt.Errorf("the namespaces %s and %s both have a control plane; choose one with --namespace", found[0].Namespace, found[1].Namespace)
	}
	m := &Migration{Options: o, cluster: cluster, installer: installer.New(cluster), report: report, dapr: found[0]}
	m.Namespace = m.dapr.Namespace
	if !m.Begun() {
		return m, nil
	}
	return m, m.readRecord(ctx)
}

// Unfinished returns the State of the migration that has begun in a namespace.
func Unfinished(ctx context.Context, cluster *kubernetes.Client, namespace string) (string, error) {
	m := &Migration{Options: Options{Namespace: namespace}, cluster: cluster}
	if err := m.readRecord(ctx); err != nil {
		return "", err
	}
	return m.State(), nil
}

// Begun reports whether an earlier run has changed the cluster.
func (m *Migration) Begun() bool { return m.dapr.Operator == nil }

type step struct {
	// name is stored in the record.
	name string
	// doing describes the step for the plan and the progress.
	doing string
	do    func(*Migration, context.Context) error
	// state describes the cluster while the step is unfinished.
	state string
	// perApp means that the step applies the timeout to each app.
	perApp bool
}

const (
	held      = "New pods that ask for a sidecar are refused. "
	unchanged = "All running pods have Dapr's sidecar. "
	paused    = "Jobs, reminders and workflows are paused, and none is lost. "
	moved     = "The new control plane runs, and has all jobs and reminders. "
)

// lastUndoable is the last step after which Dapr's volumes are current.
const lastUndoable = "import"

func steps() []step {
	return []step{
		{name: "hold", doing: "Holding back new pods", do: (*Migration).hold, state: "Dapr runs as before, but new pods that ask for a sidecar may be refused. "},
		{name: "export", doing: "Cutting Dapr's scheduler off from the apps, and saving its jobs", do: (*Migration).exportJobs, state: held + unchanged + paused},
		{name: "remove", doing: "Stopping Dapr's scheduler and placement", do: (*Migration).removeStateful, state: held + unchanged + paused + "Actors may be down. "},
		{name: "install", doing: "Installing the new control plane", do: (*Migration).install, state: held + unchanged + paused + "The control plane is partly replaced, and actors may be down. "},
		{name: "import", doing: "Importing the jobs and reminders", do: (*Migration).importJobs, state: held + unchanged + paused + "The new control plane runs. "},
		{name: "stop", doing: "Stopping the apps that cannot roll", do: (*Migration).stopApps, state: held + paused + "The new control plane runs, and apps with workflows are stopping. "},
		{name: "open", doing: "Opening the scheduler, and admitting new pods", do: (*Migration).open, state: moved + "Apps with workflows are stopped, and jobs may still be paused. "},
		{name: "recover", doing: "Starting the stopped apps, and recovering their workflows", do: (*Migration).recoverApps, perApp: true,
			state: moved + "Workflows wait until they are recovered. The other apps still run with Dapr's sidecar. "},
		{name: "restart", doing: "Restarting the other apps", do: (*Migration).restartApps, perApp: true, state: moved + "Apps that are not restarted yet keep working with Dapr's sidecar. "},
		{name: "finish", doing: "Removing the migration's own objects", do: (*Migration).finish, state: moved + "All apps are moved. "},
	}
}

// after returns the index of the step that follows the named one, which may be "".
func after(name string) int {
	return slices.IndexFunc(steps(), func(s step) bool { return s.name == name }) + 1
}

// Steps describes the steps of every migration.
func Steps() []string {
	var all []string
	for _, s := range steps() {
		all = append(all, s.doing)
	}
	return all
}

// Run does the steps that are not done yet, and returns what the user has to do afterwards. The error describes the state
// of the cluster, and the ways on and back.
func (m *Migration) Run(ctx context.Context) (notes []string, err error) {
	if m.record.Undoing {
		return nil, errors.New(m.State())
	}
	if err := m.takeOver(ctx); err != nil {
		return nil, err
	}
	all := steps()
	for n := after(m.record.Done); n < len(all); n++ {
		m.report.Info("Step %d of %d: %s", n+1, len(all), all[n].doing)
		err := m.do(ctx, all[n])
		if err == nil && n < len(all)-1 {
			m.record.Done = all[n].name
			err = m.writeRecord(ctx)
		}
		if err != nil {
			return nil, printable.KeepLines(fmt.Errorf("%w\n%s", err, m.State()))
		}
	}
	return slices.Concat(m.record.notes(m.Skip), m.notes), nil
}

func (m *Migration) do(ctx context.Context, s step) error {
	if s.perApp {
		return s.do(m, ctx)
	}
	return m.limited(ctx, func(ctx context.Context) error { return s.do(m, ctx) })
}

func (m *Migration) limited(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	return do(ctx)
}

// State describes a migration that has begun: the cluster, and the ways on and back.
func (m *Migration) State() string {
	if m.record.Undoing {
		return fmt.Sprintf(`The way back to Dapr is not finished, and its volumes are unchanged. To go on, run "dapr migrate -k -n %s --undo" again`, m.Namespace)
	}
	back := fmt.Sprintf(`To go back to Dapr, run "dapr migrate -k -n %s --undo".`, m.Namespace)
	if !m.Undoable() {
		back = fmt.Sprintf(`To go back to Dapr, finish first, and then follow "Go back to Dapr" in the manual's page on migration. Dapr's values and certificates are in %s.`, m.record.Folder)
	}
	return fmt.Sprintf("%s\nTo go on, run \"dapr migrate -k -n %s\" again.\n%s", strings.TrimSpace(steps()[after(m.record.Done)].state), m.Namespace, back)
}

// Undoable reports whether no sidecar can have reached the new scheduler. The step "stop" is recorded before that.
func (m *Migration) Undoable() bool { return after(m.record.Done) <= after(lastUndoable) }

// hopelessError is a failure that only the user can solve.
type hopelessError struct{ error }

// until repeats try until it succeeds, or returns a hopelessError. When ctx ends, the error has what was missing.
func until(ctx context.Context, try func(context.Context) error) error {
	var last error
	err := wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		err := try(ctx)
		if errors.As(err, new(hopelessError)) {
			return false, err
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		return err == nil, nil
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("not done within --timeout: %w", last)
	}
	return err
}
