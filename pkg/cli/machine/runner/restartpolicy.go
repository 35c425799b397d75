package runner

import (
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// firstRestartDelay and maxRestartDelay are the limits of the backoff delay before an app restarts.
const (
	firstRestartDelay = time.Second
	maxRestartDelay   = 30 * time.Second
)

const (
	// The policy "on-failure" gives up after maxSidecarCrashes within crashWindow.
	maxSidecarCrashes = 5
	crashWindow       = time.Minute
	// maxFailedStarts is the number of failed starts in a row after which the policy "always" ends the whole run with an
	// error, so that its supervisor notices.
	maxFailedStarts = 3
)

// past is what a member takes over from the app's previous member.
type past struct {
	history apps.History
	delays  backoff.Doubling
	// crashes has the times of the recent crashes of the app's sidecars.
	crashes []time.Time
	// failedStarts counts the restarts in a row whose sidecar or app could not be launched.
	failedStarts int
}

func newDelays() backoff.Doubling {
	return backoff.Doubling{First: firstRestartDelay, Longest: maxRestartDelay}
}

// endsRun reports whether the end of a member must stop all apps. Otherwise it plans the app's restart, if one is due.
func (t *together) endsRun(m *member, startErr error, request *stopRequest) bool {
	// The policy "always" covers an app that has run, and whose command cannot be launched again.
	isCovered := m.options.Restart == RestartAlways && goroutine.IsClosed(m.started)
	cannotStart := startErr != nil && !isCovered
	failsDetach := m.failed() && t.Background.isAwaited()
	switch {
	case !m.again && (cannotStart || failsDetach):
		return true
	case request != nil, m.stopped:
		return false
	}
	return t.planRestart(m)
}

// planRestart records the end of a member that has got no stop request, and applies the app's restart policy to it. An
// app that exits beside its sidecar restarts without a new member. giveUp means that the run must end.
func (t *together) planRestart(m *member) (giveUp bool) {
	if time.Since(m.created) > 2*maxRestartDelay {
		m.delays.Reset()
	}
	m.history.Exit(time.Now(), m.failure())
	name := m.options.displayName()
	switch {
	case t.runFile == "":
		return false
	case m.options.Restart == RestartAlways:
		if m.countFailedStart() == maxFailedStarts {
			t.console.Say(t.Report.Failure, "The app %s must always run, but could not start %d times in a row, so all apps stop", name, maxFailedStarts)
			return true
		}
	case m.options.Restart != RestartOnFailure, m.result.sidecarCrash == "":
		return false
	case m.countCrash() == maxSidecarCrashes:
		t.console.Say(t.Report.Warning, "%s: its sidecar has failed %d times within a minute, so it does not start again", name, maxSidecarCrashes)
		return false
	}
	m.restartDelay = m.delays.Next()
	m.history.Plan(time.Now().Add(m.restartDelay))
	t.console.Say(t.Report.Warning, "%s: the app starts again in %s, with a new sidecar%s", name, m.restartDelay, loopNote(m.history))
	return false
}

func (m *member) countFailedStart() (inRow int) {
	m.failedStarts++
	if m.result.complete || m.result.sidecarCrash != "" {
		m.failedStarts = 0
	}
	return m.failedStarts
}

func (m *member) countCrash() (recent int) {
	m.crashes = slices.DeleteFunc(append(m.crashes, time.Now()), func(at time.Time) bool { return time.Since(at) > crashWindow })
	return len(m.crashes)
}
