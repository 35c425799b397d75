package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

const (
	// pauseTime is the longest wait for the running work of an app, and endTime for the whole end of a run.
	pauseTime = process.DefaultGrace + process.PauseMargin
	endTime   = pauseTime + process.DefaultGrace
	// stopTimeout is how long Stop waits: the end of a run, and more for a busy machine.
	stopTimeout = time.Minute
)

// Stop ends all runs of an app and waits until their processes have ended. It returns ErrAppNotFound if the app does not
// run. namespace chooses among the apps with that ID.
func Stop(ctx context.Context, l layout.Layout, namespace sidecarapi.Namespace, appID string) error {
	runsIn, found, findErr := findRuns(l, namespace, appID)
	notes, _ := AllInactive(l) // the running replicas can be stopped without them
	wasInactive, err := stopInactive(ctx, l, inactiveOf(notes, namespace, appID, found))
	switch {
	case findErr == nil:
		return errors.Join(err, stop(ctx, runsIn, found, stopTimeout, Instance.stopPID))
	case wasInactive:
		return err
	}
	return findErr
}

// findRuns returns the runs of an app, and the layout whose registry has them: those with a sidecar on this machine,
// or else those that have joined a cluster.
func findRuns(l layout.Layout, namespace sidecarapi.Namespace, appID string) (layout.Layout, []instances.Instance, error) {
	running, err := instances.List(l.Instances())
	if err != nil {
		return l, nil, err
	}
	found, err := namespace.Choose(running, appID)
	if errors.Is(err, sidecarapi.ErrAppNotFound) {
		err = ExplainMissing(l.Instances(), namespace, appID, err)
		if joined, _ := instances.Find(join.Layout(l).Instances(), appID); len(joined) > 0 { // else err says enough
			l = join.Layout(l)
			found, err = namespace.Choose(joined, appID)
		}
	}
	return l, found, err
}

// StopFile ends all apps of a run file and waits until their processes have ended. It returns the
// ids of the apps. Of a file from the standard input, whose apps cannot be told from those of
// others, it ends the apps with the given ids.
func StopFile(ctx context.Context, l layout.Layout, path string, appIDs []string) ([]string, error) {
	running, err := instances.List(l.Instances())
	if err != nil {
		return nil, err
	}
	matches := func(runFile, appID string) bool {
		return runFile == path && (path != StandardInput || slices.Contains(appIDs, appID))
	}
	found := slices.DeleteFunc(running, func(i instances.Instance) bool { return !matches(i.Extended[instances.KeyRunFile], i.AppID) })
	stopped, err := stopWithInactive(ctx, l, found, func(a Inactive) bool { return matches(a.RunFile, a.ID) })
	if err == nil && len(stopped) == 0 {
		return nil, fmt.Errorf("no app of %s is running", path)
	}
	return stopped, err
}

// StopAll ends all apps and sidecars of the runtime directory and waits until their processes have ended. It returns the
// ids of the apps, sorted.
func StopAll(ctx context.Context, l layout.Layout) ([]string, error) {
	var stopped []string
	var errs []error
	for _, l := range []layout.Layout{l, join.Layout(l)} {
		running, err := instances.List(l.Instances())
		ids, stopErr := stopWithInactive(ctx, l, running, func(Inactive) bool { return true })
		stopped = append(stopped, ids...)
		errs = append(errs, err, stopErr)
	}
	slices.Sort(stopped)
	return slices.Compact(stopped), errors.Join(errs...)
}

// stopWhole ends runs together with the CLIs that have started them, and returns the ids of their apps.
func stopWhole(ctx context.Context, l layout.Layout, found []instances.Instance) ([]string, error) {
	var stopped []string
	for _, i := range found {
		stopped = append(stopped, i.AppID)
	}
	// The apps finish their running work together, and end one after the other.
	limit := pauseTime + stopTimeout + time.Duration(len(found)-1)*endTime
	return slices.Compact(stopped), stop(ctx, l, found, limit, func(i Instance) int {
		if i.CLIPID > 0 && !i.abandoned() {
			return i.CLIPID
		}
		return i.DaprdPID
	})
}

// stop ends runs. target returns the process that is asked to end a run.
func stop(ctx context.Context, l layout.Layout, found []instances.Instance, limit time.Duration, target func(Instance) int) error {
	var errs []error
	var ending []int
	for _, entry := range found {
		limit += 2 * entry.Grace()
		i := describe(entry)
		if i.abandoned() {
			if ended, err := process.EndAbandoned(ctx, l, entry); ended || err != nil {
				errs = append(errs, err)
				continue
			}
		}
		pid := target(i)
		if entry.Extended[instances.KeyCLIStays] != "" {
			pid = i.DaprdPID
		}
		if slices.Contains(ending, pid) {
			ending = append(ending, i.DaprdPID, i.AppPID)
			continue // the CLI ends all its runs, and would take a second request as an order to hurry
		}
		if err := i.askToEnd(ctx, l, pid); err != nil && process.Alive(pid) {
			errs = append(errs, fmt.Errorf("stop process %d: %w", pid, err))
			continue
		}
		ending = append(ending, pid, i.DaprdPID, i.AppPID)
	}
	if err := awaitEnd(ctx, ending, limit); err != nil {
		return errors.Join(append(errs, err)...)
	}
	_, err := instances.List(l.Instances()) // removes the entries of sidecars that were killed
	return errors.Join(append(errs, err)...)
}

// askToEnd asks the CLI or the sidecar to end the run.
func (i Instance) askToEnd(ctx context.Context, l layout.Layout, pid int) error {
	if pid == i.DaprdPID {
		// Only the CLI can end the app before the sidecar.
		if process.IsChild(pid, i.CLIPID) && process.AskByFile(instances.StopFile(l.Instances(), pid)) == nil {
			return nil
		}
		process.SidecarOnly(l, process.DefaultGrace, pid).Pause(ctx, instances.PauseEvents, instances.PauseCalls)
	}
	return process.RequestStop(pid)
}

// stopPID returns the process that Stop asks to end: the CLI, or the sidecar if the CLI has
// ended, did not start it, or runs other apps too.
func (i Instance) stopPID() int {
	if i.CLIPID > 0 && i.RunTemplatePath == "" && process.IsChild(i.DaprdPID, i.CLIPID) {
		return i.CLIPID
	}
	return i.DaprdPID
}

// awaitEnd waits until all processes have ended.
func awaitEnd(ctx context.Context, pids []int, limit time.Duration) error {
	var left []int
	err := process.Poll(ctx, time.Now().Add(limit), func() (bool, error) {
		left = slices.DeleteFunc(slices.Clone(pids), func(pid int) bool { return pid == 0 || !process.Alive(pid) })
		return len(left) == 0, nil
	})
	if err == nil && len(left) > 0 {
		slices.Sort(left)
		err = fmt.Errorf("still running: processes %v", slices.Compact(left))
	}
	return err
}
