package runner

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
)

// This file lets other commands see a failed step, because a detached run has no terminal.

// appLogs writes to the logs of several apps.
type appLogs []*logs.File

// openAppLogs opens the current log of each app. The run has already reported the logs that it cannot write.
func openAppLogs(apps []RunOptions) (all appLogs) {
	for _, o := range withoutReplicas(apps) {
		if file, err := logs.Append(o.logLayout(), o.AppID); err == nil {
			all = append(all, file)
		}
	}
	return all
}

// Write implements io.Writer. It never fails, because a full disk must not stop a step.
func (all appLogs) Write(p []byte) (int, error) {
	for _, file := range all {
		_, _ = file.Write(p)
	}
	return len(p), nil
}

func (all appLogs) close() {
	for _, file := range all {
		_ = file.Close() // see Write
	}
}

// withoutReplicas returns the first replica of each app, whose log the others share.
func withoutReplicas(apps []RunOptions) []RunOptions {
	return slices.DeleteFunc(slices.Clone(apps), func(o RunOptions) bool { return o.replica.number > 1 })
}

// logFailedStart gives each app the log of a run in which a step has prevented its start.
func logFailedStart(apps []RunOptions, failure error) {
	for _, o := range withoutReplicas(apps) {
		files, err := logs.Create(logs.Options{Layout: o.logLayout(), AppID: o.AppID, NoApp: true, NoSidecar: true}, time.Now())
		if err != nil { // the logs may be read-only
			continue
		}
		fmt.Fprintln(files.Both, failure)
		_ = files.Close() // the caller reports the failure too
	}
}

// reportFailedStep tells the terminal and a log that a step has failed when it ran again. "dapr doctor" reports that until
// withdraw is called.
func (t *together) reportFailedStep(ctx context.Context, step Step, o *RunOptions, log io.Writer, failure error) (withdraw func()) {
	t.console.Say(t.Report.Warning, "The apps were not restarted: %v", failure)
	fmt.Fprintf(log, "%sThe apps were not restarted: %v\n", step.prefix(), failure)
	withdraw, err := apps.AnnounceFailedStep(ctx, o.Layout, t.describe(o, apps.Inactive{WaitsFor: []string{step.Name}}))
	if err != nil { // the logs may be read-only
		return func() {}
	}
	return withdraw
}
