package runner

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// saveRecord writes the run's record, with its history, to the registry.
func (r *run) saveRecord() {
	r.record[apps.HistoryKey] = r.history.JSON()
	if err := instances.WriteRecord(r.Layout.Instances(), r.sidecar.PID, r.record); err != nil && !r.sidecar.Ended() {
		r.warn(`"dapr list" will not show everything about this app: ` + err.Error())
	}
}

// noteBuild gives an app that does not listen yet more time, because its processes are busy.
func (r *run) noteBuild() {
	r.history.Build(time.Now())
	r.buildDue.Store(new(r.history.Due))
	r.saveRecord()
}

// awaitBuild waits until the app is up, or the time that its build has added is over. Any goroutine may call it.
func (r *run) awaitBuild(ctx context.Context) {
	for !r.wasUp.Load() {
		due := r.buildDue.Load()
		if due == nil || time.Now().After(*due) || !backoff.Sleep(ctx, portInterval) {
			return
		}
	}
}

// failureOf returns the clause for the history of an app that has exited, or "" after a success.
func failureOf(code int) string {
	if code == 0 {
		return ""
	}
	return fmt.Sprintf("it exited with code %d", code)
}

// failure returns the clause for the history of a member that has ended, or "" after a success.
func (m *member) failure() string {
	switch {
	case m.result.sidecarCrash != "":
		return fmt.Sprintf("its sidecar exited with code %d", process.ExitCode(m.run.sidecar.State))
	case m.result.err != nil:
		return "it could not start"
	}
	return failureOf(m.result.code)
}

// loopNote returns the end of a message about an exit. It is "" unless the app is in a crash loop.
func loopNote(h apps.History) string {
	if !h.Loops(time.Now()) {
		return ""
	}
	return fmt.Sprintf(". It is in a crash loop, with %d failures in a row", h.Failures)
}

func (o *RunOptions) namespace() string {
	return cmp.Or(environ.Get(o.Env, "NAMESPACE"), "default")
}

// forgetCrashes drops what earlier runs have recorded of the apps.
func forgetCrashes(runs []RunOptions) {
	for _, o := range runs {
		if o.noLogs || o.LogRoot != "" { // It does not count as a run of the app.
			continue
		}
		// A note that stays is hidden while its app runs, and expires.
		_, _ = apps.ForgetCrashes(o.Layout, func(a apps.Inactive) bool { return a.ID == o.AppID && a.InNamespace() == o.namespace() })
	}
}

// keepCrashes records the apps that have crashed, at the end of a run that nobody has stopped. Without that, "dapr doctor"
// would find nothing wrong once the last app has crashed.
func (t *together) keepCrashes() {
	for _, m := range t.latest {
		appHasFailed := m.result.complete && m.result.code != 0
		hasCrashed := m.result.sidecarCrash != "" || appHasFailed || m.failedStarts > 0
		if hasCrashed && !m.stopped {
			_ = apps.KeepCrash(m.options.Layout, t.describe(&m.options, m.absence())) // the logs may be read-only
		}
	}
}

// keepFailedStep is keepCrashes for a run that a step has ended.
func (t *together) keepFailedStep(runs []RunOptions, failure error) {
	if !t.keepsCrashes {
		return
	}
	logFailedStart(runs, failure)
	failed := apps.Inactive{Broken: true, History: apps.History{LastFailure: "a step has failed before its start"}}
	for i := range runs {
		_ = apps.KeepCrash(runs[i].Layout, t.describe(&runs[i], failed)) // the logs may be read-only
	}
}
