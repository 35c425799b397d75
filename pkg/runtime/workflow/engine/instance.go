package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
)

const (
	// An instance without work stays in memory for idleTimeout, unless maxIdle do already.
	idleTimeout = 2 * time.Second
	maxIdle     = 1000

	// The pauses after a failure of the store, the scheduler or a worker grow from minRetryDelay to maxRetryDelay.
	minRetryDelay, maxRetryDelay = 20 * time.Millisecond, 5 * time.Second
	// maxTries is how many failures of the store or the scheduler a request sees before its caller gets the error.
	maxTries = 4
)

func newBackoff() backoff.Doubling {
	return backoff.Doubling{First: minRetryDelay, Longest: maxRetryDelay, Jitter: true}
}

// scope is what all parts of an instance share. It does not change.
type scope struct {
	engine *Engine
	id     string
	ctx    context.Context //nolint:containedctx // ends when the instance is removed
}

// instance is a workflow instance that this sidecar owns, and has in memory. It runs the requests of its mailbox, and
// moves from one state to the next (see instanceState).
//
// Each part owns its fields, and calls only the parts that are listed after it. None refers to the instance. Other
// goroutines may use mailbox and troubles; all the rest belongs to the instance's goroutine.
type instance struct {
	*scope
	cancel context.CancelFunc

	turns     *turnRunner
	committer *committer
	outbox    *outbox
	recovery  *recovery
	data      *mutableState
	mailbox   *mailbox
	troubles  *troubleLog

	// backlog has the requests that have not run yet, or are parked.
	backlog []*request
	// reloadAt is the end of the pause after a failure of the store or the scheduler.
	reloadAt time.Time
	// idleUntil is when an instance without work leaves the memory, or zero.
	idleUntil time.Time
	// stall is what the metric shows of the instance. It needs Engine.mu.
	stall stallLabels
}

func newInstance(e *Engine, id string) *instance {
	ctx, cancel := context.WithCancel(e.ctx)
	s := &scope{engine: e, id: strings.Clone(id), ctx: ctx}
	in := &instance{scope: s, cancel: cancel, recovery: &recovery{scope: s}, data: new(mutableState), troubles: &troubleLog{scope: s}}
	in.mailbox = &mailbox{engine: e, run: in.run, drained: make(chan struct{})}
	in.outbox = &outbox{
		scope: s, data: in.data, mailbox: in.mailbox, troubles: in.troubles,
		messages: make(map[workKey]*message), activities: make(map[workKey]struct{}),
	}
	in.committer = &committer{scope: s, outbox: in.outbox, recovery: in.recovery, data: in.data, retryDelays: newBackoff()}
	in.turns = &turnRunner{
		scope: s, committer: in.committer, recovery: in.recovery, data: in.data, mailbox: in.mailbox, troubles: in.troubles, retryStalled: true,
	}
	return in
}

// run is the instance's goroutine. It calls the worker itself if there is nothing else to do, which saves a handover.
func (in *instance) run() {
	for t := in.drain(); t != nil && in.turns.send(t); {
		t = in.drain()
	}
}

// drain works until the mailbox is empty. It returns a turn that is to be sent to a worker, or nil.
func (in *instance) drain() (unsent *turn) {
	e := in.engine
	for {
		e.mu.Lock()
		if in.mailbox.state == mailboxRunning { // nothing has arrived
			in.sleep()
			e.mu.Unlock()
			return unsent
		}
		requests, callbacks, open := in.mailbox.take()
		e.mu.Unlock()

		in.backlog = append(in.backlog, requests...)
		if !open { // the callers go to the next owner
			for _, r := range slices.Concat(in.data.unsaved, in.backlog) {
				r.answered <- host.ErrMoved
			}
			in.mailbox.markDrained()
			return nil
		}
		if t := unsent; t != nil {
			e.goroutines.Go(func() {
				if in.turns.send(t) {
					in.run()
				}
			})
		}
		for _, callback := range callbacks {
			callback()
		}
		in.process()
		unsent = in.turns.takeUnsent()
	}
}

// sleep ends the work of the goroutine. It sets the alarm for the next thing to do, or removes an instance that has
// none. The caller holds Engine.mu.
func (in *instance) sleep() {
	in.mailbox.setState(mailboxAsleep)
	if in.data.loaded() {
		in.stall = stallLabelsOf(in.data)
	}
	var at time.Time
	switch state, now := in.state(), time.Now(); {
	case in.needsLoad():
		at = in.reloadAt
	case len(in.data.unsaved) > 0:
		at = in.data.saveBy
	case state == stateReady:
		at = in.turns.notBefore
	case len(in.backlog) > 0 || in.outbox.busy():
	case state == stateStalled && in.recovery.armed():
		in.engine.evictStalled(in)
	case state.needsTurn():
	case state == stateUnloaded || !in.data.rec.Exists() || in.engine.idle >= maxIdle || !in.idleUntil.IsZero() && !now.Before(in.idleUntil):
		in.engine.remove(in)
	default:
		if in.idleUntil.IsZero() {
			in.idleUntil = now.Add(idleTimeout)
		}
		at = in.idleUntil
		in.mailbox.setState(mailboxIdle)
	}
	in.mailbox.wakeAt(at)
}

// process does all that can be done without waiting for others.
func (in *instance) process() {
	if len(in.backlog) > 0 {
		in.idleUntil = time.Time{}
	}
	if !in.data.loaded() && (time.Now().Before(in.reloadAt) || !in.needsLoad()) {
		return
	}
	err := in.advance()
	for permanent.FromStore(err) && len(in.data.unsaved) > 0 {
		in.turns.abort()
		if err = in.committer.flushEach(); err == nil {
			err = in.advance()
		}
	}
	if err != nil {
		in.rollBack(err)
	} else if in.data.loaded() && !in.needsRecovery() {
		in.recovery.disarm()
	}
}

// advance loads the record, handles a worker's answer, and then runs requests and transitions until none commits.
func (in *instance) advance() error {
	if !in.data.loaded() {
		if err := in.load(); err != nil {
			return err
		}
	}
	if why := in.data.checkVerified(in.engine.opts.Signer); why != nil {
		in.refuseAll(why)
		return nil
	}
	if err := in.turns.handleAnswer(); err != nil {
		return err
	}
	for before := -1; before != in.committer.commits; {
		before = in.committer.commits
		if err := in.runBacklog(); err != nil {
			return err
		}
		if err := in.transition(); err != nil {
			return err
		}
	}
	if in.turns.current == nil && in.turns.notBefore.IsZero() {
		in.troubles.resolve(ownWork)
	}
	return nil
}

func (in *instance) runBacklog() error {
	var parked []*request
	for i, r := range in.backlog {
		if r.isAbandoned() {
			continue
		}
		err := refusalIfPermanent(r.do(in))
		switch _, refused := errors.AsType[refusal](err); {
		case err == nil || refused:
			r.answered <- err
		case errors.Is(err, errParked):
			parked = append(parked, r)
		case !errors.Is(err, errQueued):
			in.backlog = append(parked, in.backlog[i:]...)
			return err
		}
	}
	in.backlog = parked
	return nil
}

// rollBack forgets what is not committed, after a failure of the store or the scheduler. The requests run again
// after a pause.
func (in *instance) rollBack(err error) {
	in.turns.abort()
	in.backlog = slices.Concat(in.data.unsaved, in.backlog)
	if in.data.loaded() {
		in.committer.markUnconfirmed()
		in.data.unload()
	} else if permanent.FromStore(err) { // the store takes no key with this id
		for _, r := range in.backlog {
			r.answered <- refusalIfPermanent(err)
		}
		in.backlog = nil
		in.committer.takeUnconfirmed()
		return
	}
	if in.ctx.Err() != nil {
		return
	}
	in.backlog = slices.DeleteFunc(in.backlog, func(r *request) bool {
		if r.tries++; r.tries < maxTries {
			return false
		}
		r.answered <- err
		return true
	})
	in.reloadAt = in.committer.nextRetry()
	in.troubles.add(ownWork, err)
}
