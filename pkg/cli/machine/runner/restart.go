package runner

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// restartRequested is a cause of a restart, as it appears in a message.
const restartRequested = "A restart was requested"

// wait waits until the app exits without a restart, the sidecar exits, or stopCtx is canceled. err
// says why the app could not restart.
func (r *run) wait(stopCtx context.Context) (err error) {
	waiting, endWait := context.WithCancel(stopCtx)
	defer endWait()
	cancel := r.Background.afterTimeout(func() {
		r.awaitBuild(waiting)
		if waiting.Err() == nil {
			r.giveUpUnlessUp()
		}
	})
	defer cancel()
	delays := newDelays()
	for err == nil {
		begun := time.Now()
		cause := r.waitOnce(stopCtx, r.changes)
		if r.endedByCtrlC() {
			return nil
		}
		if cause == "" && r.onExit != nil {
			r.onExit()
		}
		if time.Since(begun) > maxRestartDelay {
			delays.Reset()
		}
		if !r.startsAgain(stopCtx, cause, r.changes, &delays) {
			return nil
		}
		if err = r.restartApp(stopCtx); err != nil && len(r.Watch) > 0 {
			r.warn(err.Error()) // the app's executable may be missing until a build has finished
			err = nil
		}
	}
	return err
}

// startsAgain reports whether the app must restart. If the app has exited, it first waits for the
// backoff delay, a file change or a restart request. cause is the result of waitOnce.
func (r *run) startsAgain(stopCtx context.Context, cause string, changes <-chan string, delays *backoff.Doubling) bool {
	if r.app == nil || r.sidecar.Ended() || stopCtx.Err() != nil {
		return false
	}
	if cause == "" {
		code := process.ExitCode(r.app.State)
		byFailure := r.Restart == RestartOnFailure && code != 0
		byPolicy := r.Restart == RestartAlways || byFailure
		if !byPolicy && len(r.Watch) == 0 {
			return false
		}
		r.history.Exit(time.Now(), failureOf(code))
		var over <-chan time.Time // stays nil if the restart policy does not restart the app
		when := "when a file changes"
		if byPolicy {
			delay := delays.Next()
			over = time.After(delay)
			when = "in " + delay.String()
			if code != 0 { // otherwise it has finished its work for now
				r.history.Plan(time.Now().Add(delay))
			}
		}
		r.app.Drain() // its last lines come before the message
		r.noteExit(code, when)
		if code == 0 && r.onSuccess != nil {
			r.onSuccess()
		}
		select {
		case <-over:
			return true
		case file := <-changes:
			cause = r.causeOfChange(file)
		case r.restart = <-r.restarts:
			cause = restartRequested
		case <-r.sidecar.Done:
			return false
		case <-stopCtx.Done():
			return false
		}
	}
	if cause == restartRequested {
		r.quickChanges = 0
	}
	r.history.Forgive()
	delays.Reset()
	if r.Adviser != nil {
		r.Adviser.Changed()
	}
	r.say(r.Report.Info, "%s%s, and the app starts again", r.label, cause)
	return true
}

// noteExit tells the user, the log and the registry that the app has exited, and when it restarts.
func (r *run) noteExit(code int, when string) {
	text := fmt.Sprintf("app exited with code %d and starts again %s", code, when)
	fmt.Fprintf(r.logs.Both, "%s%s%d and starts again %s\n", r.sidecarPrefix, logs.ExitNote, code, when)
	delete(r.record, instances.KeyAppPID)
	r.record[instances.KeyAppExitCode] = strconv.Itoa(code)
	r.register(instances.KeyAppLog, r.logs.App)
	r.acknowledgeRestart()
	report := r.Report.Warning
	if code == 0 {
		report = r.Report.Info
	}
	r.say(report, "%sthe %s%s", r.label, text, loopNote(r.history))
}

// acknowledgeRestart responds to a waiting "dapr restart", if there is one.
func (r *run) acknowledgeRestart() {
	if r.restart > 0 {
		r.record[instances.KeyRestart], r.restart = strconv.FormatInt(r.restart, 10), 0
		r.register(instances.KeyAppLog, r.logs.App)
	}
}

// restartApp stops the app's remaining processes and starts it again. The sidecar keeps running.
func (r *run) restartApp(stopCtx context.Context) error {
	// The time for the start begins after the app has finished its work, which may take two grace periods.
	r.history.Start(time.Now())
	r.history.Plan(time.Now().Add(2 * cmp.Or(r.Grace, process.DefaultGrace)))
	r.saveRecord()
	if err := r.supervisor.EndApp(stopCtx); err != nil || stopCtx.Err() != nil {
		return err
	}
	r.app.Drain()
	logs.CloseOutputs(r.outputs[1:]) // all but that of the sidecar
	r.outputs = r.outputs[:1:1]
	if err := r.guardPort(stopCtx); err != nil {
		return err
	}
	if err := sidecarapi.Resume(stopCtx, r.Layout.Instances(), r.sidecar.PID); err != nil && stopCtx.Err() == nil && !r.sidecar.Ended() {
		return fmt.Errorf("tell the sidecar that the app starts again: %w", err)
	}
	return r.openApp(stopCtx)
}
