package activity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	firstPause, longestPause = 20 * time.Millisecond, 2 * time.Second
	// The log names an activity that has failed to run warnAfter times, once in warnEvery for each instance.
	warnAfter, warnEvery = 5, time.Minute
	// declinedPause is how long a task without a reservation waits after a replica that is being stopped has declined it.
	declinedPause = 100 * time.Millisecond
	// maxDoubt is how long a task is held back because a replica that may run it does not respond. Placement drops a
	// replica that has died much sooner.
	maxDoubt = 30 * time.Second
)

// errDoubt means that a task may be running on a replica that does not respond.
var errDoubt = errors.New("a replica that may be running the activity does not respond")

// errEnding keeps a sidecar that is about to end from beginning an activity in another app. If both apps stop, nobody would
// record its result. It wraps ErrNoWorker, because it is no attempt.
var errEnding = fmt.Errorf("%w, because the sidecar of the workflow is being stopped", workers.ErrNoWorker)

// runUntilDelivered repeats a task until its result is delivered, it is no longer wanted, or it has to wait in a queue.
// The first attempt goes to the offered slot, unless that is nil.
func (d *dispatcher) runUntilDelivered(ctx context.Context, s *start, offered *slot) {
	k := s.key(d.o.AppID)
	for {
		held, err := d.attempt(ctx, s, k, offered)
		d.vacate(s.task, offered, err == nil)
		// The queue sends a task that needs no reservation at once, so only a pause keeps it from spinning.
		declinedAgain := offered != nil && offered.id == anySlot && errors.Is(err, errNoSlot)
		offered = nil
		if failures.PermanentFromReplica(err) {
			var failure *protos.HistoryEvent
			if failure, err = d.local.attested(s.task, nil, err); err == nil {
				held = d.local.keep(k, failure)
			}
		}
		mustWait := errors.Is(err, errNoSlot) || errors.Is(err, placementclient.ErrNoHost)
		switch {
		case held != nil:
			d.noteResult(s)
			d.local.deliver(ctx, k, s.task.name(), held)
		case errors.Is(err, errNoInput):
			d.o.Log.Warn("a queued activity is dropped, because its workflow's history no longer has it, as after a restore",
				"instance", k.instanceID, "activity", s.task.name())
			err = nil
		case err != nil && !mustWait:
			d.failed(ctx, s, err)
			d.pauseAfter(ctx, s, err)
		case declinedAgain:
			backoff.Sleep(ctx, declinedPause)
		}

		d.mu.Lock()
		over := err == nil || s.released || s.settled || ctx.Err() != nil
		if !over && s.isDroppedAfter(err) {
			d.reportDropped(s)
			over = true
		}
		if over || mustWait {
			s.tries.cancel()
			s.tries.cancel = nil
			s.group.running--
			d.running--
			if over {
				d.forget(s)
			} else {
				d.enqueue(s)
			}
		}
		d.mu.Unlock()
		if over || mustWait {
			return
		}
	}
}

// noteResult records that the current attempt at a task has a result, so that nothing needs to withdraw it.
func (d *dispatcher) noteResult(s *start) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s.tries.hasResult = true
	d.unparkAfterResult(s)
}

// actorOf returns the actor of a task, or a permanent error.
func (d *dispatcher) actorOf(t *Task) (host.Actor, error) {
	actor := host.Actor{Type: Type(d.o.Namespace, d.queueKeyOf(t).appID), ID: t.key(d.o.AppID).actorID()}
	if namespace := t.Event.GetRouter().GetTargetAppNamespace(); namespace != "" && namespace != d.o.Namespace {
		return actor, fmt.Errorf("%w: the activity is in the namespace %q, and workflows can call only their own, %q", host.ErrDenied, namespace, d.o.Namespace)
	}
	return actor, host.CheckActor(actor)
}

// attempt runs a task, or joins its run. It returns the result as a run that the caller must leave, or nil if the replica
// sends the result to the instance itself.
func (d *dispatcher) attempt(ctx context.Context, s *start, k key, offered *slot) (*run, error) {
	actor, err := d.actorOf(s.task)
	if err != nil {
		return nil, err
	}
	if err := d.restoreInput(ctx, s, offered != nil); err != nil {
		return nil, err
	}
	to := placementclient.Host{Local: true}
	known := d.local.join(k)
	begun := known != nil
	if !begun {
		if to, begun, err = d.locate(ctx, s, actor, offered); err != nil {
			return nil, err
		}
	}
	isOfOtherApp := d.queueKeyOf(s.task).appID != d.o.AppID
	if isOfOtherApp && !begun && d.o.Ending() {
		return nil, errEnding
	}
	onlyJoins := d.noteSent(s, to, begun)
	if onlyJoins && !begun {
		return nil, errNoSlot
	}
	if known != nil {
		return d.local.await(ctx, k, known)
	}
	slotID := anySlot
	if offered != nil {
		slotID = offered.id
	}
	return d.replicaAt(to, actor.Type).execute(ctx, k, s.task, slotID, onlyJoins)
}

// locate returns the replica for a task, and whether that replica already has the task. The error is errNoSlot if older
// tasks wait for a slot, or if the instance is suspended.
func (d *dispatcher) locate(ctx context.Context, s *start, actor host.Actor, offered *slot) (placed placementclient.Host, begun bool, err error) {
	d.mu.Lock()
	suspended := s.group.suspended
	d.mu.Unlock()
	if !suspended { // the lookup wakes the activity's app
		if placed, err = d.o.Placement.Lookup(ctx, actor.Type, actor.ID); err != nil {
			return placed, false, err
		}
	}
	if s.tries.mayRun {
		if at, found, err := d.find(ctx, s, actor); found || err != nil {
			return at, found, err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case suspended, offered == nil && d.queues[d.queueKeyOf(s.task)] != nil:
		return placed, false, errNoSlot
	case offered != nil && offered.feeder != nil:
		return offered.feeder.host, false, nil
	}
	return placed, false, nil
}

// noteSent records that an attempt goes to a replica, and reports whether the task must not start. In that case, the
// attempt may only join a run that has begun there, and no other attempt is recorded.
func (d *dispatcher) noteSent(s *start, to placementclient.Host, begun bool) (onlyJoins bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	onlyJoins = s.mustNotStart()
	if onlyJoins && !begun {
		return true
	}
	s.tries.replica = to
	s.tries.sent = d.o.Clock.Now()
	if onlyJoins {
		d.withdraw(s)
	}
	return onlyJoins
}

// find looks for a task that may have been started before. Any replica may have had a slot for the task, so all replicas
// must deny having it. For up to maxDoubt, a replica that does not respond causes errDoubt.
func (d *dispatcher) find(ctx context.Context, s *start, actor host.Actor) (at placementclient.Host, found bool, err error) {
	at, found, silent := d.ask(ctx, actor.Type, func() host.Call { return callOf(actor, s.key(d.o.AppID), findMethod, nil) })
	if err := ctx.Err(); err != nil {
		return at, false, err
	}
	if !found && silent != nil {
		if s.tries.doubtSince.IsZero() {
			s.tries.doubtSince = time.Now()
		}
		if time.Since(s.tries.doubtSince) < maxDoubt {
			return at, false, fmt.Errorf("%w: %w", errDoubt, silent)
		}
	}
	s.tries.mayRun = false
	s.tries.doubtSince = time.Time{}
	return at, found, nil
}

// failed records an attempt without a result.
func (d *dispatcher) failed(ctx context.Context, s *start, err error) {
	d.mu.Lock()
	t := s.tries
	if !t.sent.IsZero() {
		s.since = d.o.Clock.Now()
		t.mayRun = true
	}
	t.sent = time.Time{}
	t.err = err
	if t.failures == 0 {
		t.firstFailure = time.Now()
	}
	t.failures++
	warn := t.failures >= warnAfter && !mayBeRestart(err, t.firstFailure) && time.Since(time.Unix(s.group.warned, 0)) > warnEvery && ctx.Err() == nil
	if warn {
		s.group.warned = time.Now().Unix()
	}
	d.mu.Unlock()
	if warn {
		d.warn(s.group.id, d.queueKeyOf(s.task), err)
	}
}

// mayBeRestart reports whether an app has lacked a worker for no longer than a restart takes.
func mayBeRestart(err error, since time.Time) bool {
	lacksWorker := errors.Is(err, placementclient.ErrNoHost) || errors.Is(err, workers.ErrNoWorker)
	return lacksWorker && time.Since(since) < symptom.Patience
}

func (d *dispatcher) warn(instanceID string, what queueKey, err error) {
	why := "an activity cannot be run, and is tried again"
	if errors.Is(err, placementclient.ErrNoHost) {
		why = "an activity waits until its app has a workflow worker"
	}
	d.o.Log.Warn(why, "instance", instanceID, "activity", what.name, "app", what.appID, "error", err)
}
