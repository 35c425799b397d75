package sidecar

import (
	"context"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// portPoll is how often a drain that waits for running work checks whether the app still listens.
const portPoll = 100 * time.Millisecond

// handOverDelay is the longest time for which a stopping replica keeps its actors for the sake of its running work. It is
// short, because a turn that begins meanwhile has less time to finish.
const handOverDelay = time.Second

// drain moves work away from an app that is about to stop. The preStop hook and "dapr stop" share its sequence:
//
//  1. New events, jobs and activities go to other replicas. So do invocations, if another replica takes them.
//  2. The running work finishes. It can call the app and its actors, also through other apps. The results of its
//     activities are recorded.
//  3. The actors move to other replicas when that work has finished, or after handOverDelay. The remaining work and the
//     deactivations can call them there.
//
// The two differ only in the last step. A pod's app exits by itself, so the last replica keeps its actors until then:
// see handOverActors. "dapr stop" ends the app, so stop also takes them from the last replica, and closes the gate.
type drain struct {
	gate      app.Gate
	app       *app.Channel // nil if the app takes no calls
	actors    *actor.Block
	workflows *workflow.Block
	ready     *health.Readiness
}

// setNoEvents pauses or resumes the subscriptions, input bindings and jobs.
func (d *drain) setNoEvents(none bool) {
	reason := ""
	if none {
		reason = "the app is being stopped"
	}
	d.ready.Set(health.TargetPause, reason)
}

// awaitRunning waits for the work in flight, with limit as the timeout. It does not wait for an app that has closed its
// port, because only other replicas can take the calls of that work.
func (d *drain) awaitRunning(ctx context.Context, limit time.Duration) {
	waiting, end := context.WithCancel(context.WithoutCancel(ctx)) // after a deadline, the gate would forget the work
	defer context.AfterFunc(ctx, end)()
	defer time.AfterFunc(limit, end).Stop()
	var polling sync.WaitGroup
	polling.Go(func() {
		for d.app != nil && backoff.Sleep(waiting, portPoll) {
			if d.app.Refuses(waiting) {
				end()
			}
		}
	})
	d.gate.Wait(waiting)
	end()
	polling.Wait()
}

// await waits for the work in flight, with limit as the timeout. It returns the number of calls still running.
func (d *drain) await(ctx context.Context, limit time.Duration) (late int) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return d.gate.Wait(ctx)
}

// close keeps all new work from the app, except invocations and actor calls that nobody else takes. The caller must
// call stop afterwards.
func (d *drain) close() {
	d.gate.SetDraining(true)
	d.gate.SetClosed(true)
	d.workflows.SetEnding(true)
}

// stop finishes the sequence after close. wait is the timeout for the running work, and ctx limits the deactivations.
// It returns the number of calls that are still running.
func (d *drain) stop(ctx context.Context, wait time.Duration) (late int) {
	deadline := time.Now().Add(wait)
	for _, limit := range []time.Duration{min(wait/2, handOverDelay), wait} { // another replica may start in between
		d.awaitRunning(ctx, min(limit, time.Until(deadline)))
		if !d.actors.ServesAlone(ctx) {
			d.actors.Suspend(ctx)
		}
	}
	// The calls that nobody else could take meanwhile may finish too, and can still call the last replica's actors.
	d.gate.SetDraining(false)
	late = d.await(ctx, time.Until(deadline))
	d.workflows.AwaitResults(ctx, deadline)
	d.actors.Suspend(ctx)
	return late
}

// resume undoes close and setNoEvents, for an app that starts again.
func (d *drain) resume(ctx context.Context) {
	if d.app != nil {
		d.app.NoteRestart()
	}
	d.gate.SetClosed(false)
	d.workflows.SetEnding(false)
	d.setNoEvents(false)
	d.actors.Resume(ctx)
}
