package attention

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

// State is the state of a replica, or of an app as a whole. Decisions compare it, and labels and tones follow from it.
type State int

// The states.
const (
	NoState State = iota // of an app that has no row

	Finished // it has done its work
	Sleeps   // it is scaled to zero

	Healthy

	Checking // its sidecar has not been asked yet
	Starting // it is not ready, and still has time

	Waiting   // it depends on an app that is not ready
	NotReady  // it has used up its time to start
	Degraded  // it lacks a component or a replica
	NotWaking // it is scaled to zero, although work waits
	Gone      // it has run a short time ago

	Missed        // it has run a short time ago, and calls of it fail
	OnlyCalled    // calls of it fail, and nothing else is known of it
	Unreachable   // its sidecar does not respond
	CrashLoop     // it keeps failing
	Exited        // it has ended with Health.ExitCode
	PodNotRunning // its pod has not started in time, or has failed
	Crashed       // its failure has ended its "dapr run"
	Failed        // "dapr run" could not keep it or its sidecar running
	Stopped       // the user has stopped it, but not its run file
)

// severity orders the states: an app has the most severe one of its replicas.
type severity int

const (
	done severity = iota
	fine
	undecided
	impaired
	broken
)

// tones has the class with which the dashboard shows each severity.
var tones = [...]string{done: "done", fine: "ok", undecided: "", impaired: "warn", broken: "bad"}

var states = [...]struct {
	severity severity
	label    string
}{
	NoState:       {undecided, ""},
	Finished:      {done, "Finished"},
	Sleeps:        {done, "Asleep"},
	Healthy:       {fine, "Healthy"},
	Checking:      {undecided, "Checking"},
	Starting:      {undecided, "Starting"},
	Waiting:       {impaired, "Waiting"},
	NotReady:      {impaired, "Not ready"},
	Degraded:      {impaired, "Degraded"},
	NotWaking:     {impaired, "Not waking"},
	Gone:          {impaired, "Not running"},
	Missed:        {broken, "Not running"},
	OnlyCalled:    {broken, "Not running"},
	Unreachable:   {broken, "Unreachable"},
	CrashLoop:     {broken, "Crash loop"},
	Exited:        {broken, "Exited with code"},
	PodNotRunning: {broken, "Pod not running"},
	Crashed:       {broken, "Crashed"},
	Failed:        {broken, "Failed"},
	Stopped:       {broken, "Stopped"},
}

// Health is a state with its explanation.
type Health struct {
	State State
	// Why is "" if there is nothing to explain.
	Why string
	// ExitCode is set in the state Exited.
	ExitCode int
}

// Label returns the name of the state for users.
func (h Health) Label() string {
	if h.State == Exited {
		return states[Exited].label + " " + strconv.Itoa(h.ExitCode)
	}
	return states[h.State].label
}

// Tone returns the class with which the dashboard shows the state.
func (h Health) Tone() string { return tones[h.severity()] }

// IsDone reports whether the app is not meant to run now, because it has done its work or sleeps.
func (h Health) IsDone() bool { return h.severity() == done }

func (h Health) isUndecided() bool    { return h.severity() == undecided }
func (h Health) needsAttention() bool { return h.severity() >= impaired }
func (h Health) severity() severity   { return states[h.State].severity }

// HealthOf returns the state of one replica.
func HealthOf(s traffic.Sidecar) Health {
	young := isInTime(s)
	switch {
	case s.History.Loops(time.Now()):
		return Health{State: CrashLoop, Why: s.History.DescribeLoop() + "."}
	case s.History.IsStarting(time.Now()) && len(s.Closed) == 0:
		return Health{State: Starting}
	case s.Phase == source.PodCompleted:
		return Health{State: Finished, Why: "Its pod has completed."}
	case s.Finished():
		return Health{State: Finished, Why: "It exited with code 0, and waits for its next start."}
	case s.Phase == source.Exited:
		return Health{State: Exited, ExitCode: s.ExitCode}
	case s.Phase == source.PodNotRunning && young:
		return Health{State: Starting}
	case s.Phase == source.PodNotRunning:
		return Health{State: PodNotRunning}
	case !s.Asked:
		return Health{State: Checking}
	case s.Silent != "":
		return Health{State: Unreachable, Why: s.Silent}
	case len(s.Closed) > 0:
		return Health{State: Degraded, Why: "Not loaded: " + strings.Join(s.Closed, ", ") + `. "dapr components" shows the reason.` + after(" ", s.Unready)}
	case young && (s.Unready != "" || s.PodUnready):
		return Health{State: Starting, Why: s.Unready}
	case s.Unready != "":
		return Health{State: NotReady, Why: s.Unready}
	case !young && hasNotListened(s):
		return Health{State: NotReady, Why: fmt.Sprintf("It has not listened on port %d since its start.", s.AppPort)}
	case s.PodUnready:
		return Health{State: NotReady, Why: "A container of the pod " + s.Name + " is not ready."}
	}
	return Health{State: Healthy}
}

// HealthOfAbsent returns the state of an app of a run file that has no sidecar.
func HealthOfAbsent(a apps.Inactive) Health {
	switch {
	case a.Prepares:
		return Health{State: Starting, Why: "It waits for the steps of its run file: " + strings.Join(a.WaitsFor, ", ") + "."}
	case len(a.WaitsFor) > 0:
		return Health{State: Waiting, Why: "It depends on " + strings.Join(a.WaitsFor, ", ") + "."}
	case !a.RunEnded.IsZero():
		why := fmt.Sprintf(`Its "dapr run" ended %s, after the app had failed%s. Run it again, or dismiss this with "dapr stop -n %s %s".`,
			ago(a.RunEnded), after(": ", a.History.LastFailure), a.InNamespace(), a.ID)
		return Health{State: Crashed, Why: why}
	case a.Restarts && a.History.Loops(time.Now()):
		return Health{State: CrashLoop, Why: a.History.DescribeLoop() + "."}
	case a.Restarts:
		return Health{State: Starting}
	case a.Broken:
		return Health{State: Failed, Why: `It or its sidecar has failed. "dapr run" has printed the cause.`}
	case a.Stopped:
		return Health{State: Stopped, Why: "The other apps of its run file still run."}
	case a.ExitCode != 0:
		return Health{State: Exited, ExitCode: a.ExitCode, Why: "Its log may show the cause."}
	}
	return Health{State: Finished, Why: "It exited with code 0."}
}
