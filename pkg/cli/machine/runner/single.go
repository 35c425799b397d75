package runner

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Run runs an app with its sidecar until one of them exits or a signal arrives. After it returns, no
// process, socket or registry entry of the run is left.
//
// code is the exit code of the app, or 128 plus the number of the signal that terminated it. It is 0 if Run
// stopped the app or had to kill it. err says why the run could not start or ended early.
func Run(ctx context.Context, o RunOptions, s Streams) (code int, err error) {
	if o.AppID == "" {
		if o.AppID, err = freeAppID(o.Layout); err != nil {
			return 1, err
		}
	}
	return runOne(ctx, o, s, singleAnnouncer{})
}

func runOne(ctx context.Context, o RunOptions, s Streams, v announcer) (code int, err error) {
	if err := o.Complete(); err != nil {
		return 1, err
	}
	o.DependsOn = nil
	t := &together{Streams: s, console: &logs.Console{Color: s.Color}, announcer: v}
	// A command in the foreground that has no port, such as a test, is no service. Its caller gets its exit code.
	t.keepsCrashes = o.join == nil && (s.Background != nil || o.AppPort > 0)
	err = t.run(ctx, []RunOptions{o})
	if len(t.members) == 0 {
		return 1, err
	}
	result := t.members[0].result
	if result.code == 1 && !result.complete && result.err == nil {
		result.err = ctx.Err() // ctx was canceled before the start
	}
	return result.code, errors.Join(result.err, err)
}

// singleAnnouncer prints the status lines of a single app. Run returns its errors instead of printing them.
type singleAnnouncer struct{}

func (singleAnnouncer) introduce(r *run, _ int) {
	r.stopCommand = "dapr stop " + r.AppID
	r.appPrefix, r.appStyle, r.sidecarPrefix, r.sidecarStyle = "== APP == ", "92;1", "== DAPR == ", "94;1"
	r.say(r.Report.Info, "Starting Dapr with id %s. HTTP Port: %d. gRPC Port: %d", r.AppID, r.ports.http, r.ports.grpc)
}

func (singleAnnouncer) sidecarStarted(r *run, ready bool) {
	if ready {
		r.say(r.Report.Info, "Dapr sidecar is up and running.")
	}
	if len(r.Command) == 0 {
		r.say(r.Report.Warning, "WARNING: no application command found.")
	}
}

func (singleAnnouncer) notStarted(string, error) {}

func (singleAnnouncer) up(r *run, _ bool) {
	switch {
	case r.Background != nil:
		r.sayUp("You're up and running in the background! To see the logs: dapr logs %s. To stop: %s", r.AppID, r.stopCommand)
		r.Background.leave(allUp)
	case len(r.Command) == 0:
		r.sayUp("You're up and running! Dapr logs will appear here.")
	default:
		r.sayUp("You're up and running! Both Dapr and your app logs will appear here.")
		if r.OnlyWarnings {
			r.say(r.Report.Info, "Of the Dapr logs, only warnings and errors appear. To see all: dapr logs %s", r.AppID)
		}
	}
}

func (v singleAnnouncer) ended(r *run, result result, _ *stopRequest) {
	if !result.complete {
		return
	}
	if r.sidecar.State.Success() {
		r.say(r.Report.Success, "Exited Dapr successfully")
	} else {
		r.say(r.Report.Warning, "The Dapr sidecar ended with an error (%s)", r.sidecar.State)
	}
	v.appEnded(r, result)
}

func (singleAnnouncer) appEnded(r *run, result result) {
	if result.killed {
		r.warn(killedWarning)
	}
	switch {
	case r.app == nil:
	case result.code == 0:
		r.say(r.Report.Success, "Exited App successfully")
	case r.Background != nil:
		r.say(r.Report.Failure, "The app exited with code %d%s", result.code, r.tail())
	default:
		r.say(r.Report.Failure, "The app exited with code %d", result.code)
	}
}

func freeAppID(l layout.Layout) (string, error) {
	running, err := instances.List(l.Instances())
	if err != nil {
		return "", err
	}
	taken := make(map[string]bool)
	for _, i := range running {
		taken[i.AppID] = true
	}
	return randomAppID(func(id string) bool { return taken[id] }), nil
}
