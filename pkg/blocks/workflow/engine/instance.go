package engine

import (
	"container/list"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// The backoff after a failure of the store, the scheduler or a worker grows from minRetryDelay to maxRetryDelay.
	minRetryDelay = 20 * time.Millisecond
	maxRetryDelay = 5 * time.Second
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
	guard  recovery.Guard
}

// instance is a workflow instance that this sidecar owns, and has in memory. It runs the requests of its mailbox, and
// moves from one state to the next (see instanceState).
//
// Each part owns its fields, and calls only the parts that are listed after it. None refers to the instance. Other
// goroutines may use mailbox; all the rest belongs to the instance's goroutine.
type instance struct {
	*scope

	turns     *turnRunner
	committer *committer
	outbox    *outbox
	data      *mutableState
	mailbox   *mailbox

	// requests are those that have not run yet, or are parked.
	requests []*request
	// mustReload is set from a failed write until the record is loaded again, because the write may have been executed.
	// An eviction and the permit of a deferred turn set it too.
	mustReload bool
	// reloadAt is the end of the backoff after a failure of the store or the scheduler.
	reloadAt time.Time
	// idleUntil is when an instance without work leaves the memory, or zero.
	idleUntil time.Time
	permits   loadPermits
	// cached is its entry in the cache, or nil. evictedAtRest says that it only waited when the cache took its record.
	cached        *list.Element
	evictedAtRest bool
}

// newInstance needs Engine.mu.
func newInstance(e *Engine, id string) *instance {
	s := &scope{engine: e, id: strings.Clone(id)}
	s.guard, s.ctx = e.recovery.Guard(s.id)
	known, wasEvicted := e.waits.get(id)
	in := &instance{scope: s, data: &mutableState{revision: known.revision}}
	in.mailbox = &mailbox{engine: e, counts: &e.mailboxes, start: in.start, drained: make(chan struct{})}
	in.outbox = newOutbox(s, in.data, in.mailbox, wasEvicted, known.published)
	in.committer = &committer{scope: s, outbox: in.outbox, data: in.data, retryDelays: newBackoff()}
	in.turns = &turnRunner{scope: s, committer: in.committer, data: in.data, mailbox: in.mailbox, wait: known}
	in.turns.lookForWorker()
	in.turns.updateStallRetry()
	return in
}

// start starts the instance's goroutine. The caller holds Engine.mu.
func (in *instance) start() {
	in.engine.cache.remove(in)
	in.evictedAtRest = false
	in.engine.goroutines.Go(in.run)
}

// run is the instance's goroutine. It works until the mailbox is empty.
func (in *instance) run() {
	goroutine.GrowStack()
	e := in.engine
	for {
		e.mu.Lock()
		if in.mailbox.state == mailboxRunning { // Nothing has arrived since the last take.
			in.sleep()
			e.mu.Unlock()
			return
		}
		requests, callbacks, open := in.mailbox.take()
		e.mu.Unlock()

		for _, r := range requests {
			r.version = in.data.version
			in.turns.lookForWorker()
		}
		in.requests = append(in.requests, requests...)
		if !open {
			in.permits.release()
			in.turns.releasePermit()
			in.redirectAll()
			in.report(ownWork, nil)
			in.report(publishWork, nil)
			in.mailbox.markDrained()
			return
		}
		for _, callback := range callbacks {
			callback()
		}
		in.process()
		in.permits.release()
	}
}

// redirectAll sends the callers of all pending requests to the instance's next owner.
func (in *instance) redirectAll() {
	for _, r := range slices.Concat(in.data.unsaved, in.requests) {
		r.result <- host.ErrMoved
	}
}

// process does all that can be done without waiting for others.
func (in *instance) process() {
	if len(in.requests) > 0 {
		in.idleUntil = time.Time{}
	}
	granted := in.turns.notePermit()
	if !in.data.loaded() {
		in.mustReload = in.mustReload || granted
		inBackoff := time.Now().Before(in.reloadAt)
		if inBackoff || !in.needsLoad() {
			return
		}
	} else if in.permits.intake == nil {
		// A loaded instance does not wait, but new work waits for its commits.
		in.permits.intake = in.engine.intake.permits.Take(fromBegunWork.class(), 1)
	}
	err := in.advance()
	// The store may have refused a commit because of one unsaved event. See flushEach.
	for failures.PermanentFromStore(err) && len(in.data.unsaved) > 0 {
		in.turns.abort()
		err = in.committer.flushEach()
		if err == nil {
			err = in.advance()
		}
	}
	before := in.data.version
	if err == nil {
		err = in.settle()
	}
	if in.data.version != before && len(in.requests) > 0 {
		in.mailbox.post(nil) // The parked requests run again.
	}
	if err != nil {
		in.rollBack(err)
	}
	if in.turns.current == nil && in.state() != stateDeferred {
		in.turns.releasePermit()
	}
}

// advance loads the record, handles a worker's response, and then runs requests and transitions until none commits.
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
	if err := in.turns.handleResponse(); err != nil {
		return err
	}
	for {
		before := in.data.version
		if err := in.runRequests(); err != nil {
			return err
		}
		if err := in.transition(); err != nil {
			return err
		}
		if in.data.version == before {
			break
		}
	}
	if in.turns.current == nil && in.turns.wait.reason != forBackoff {
		in.report(ownWork, nil)
	}
	return nil
}

// runRequests runs each pending request once, and keeps the parked ones. After a failure of the store or the
// scheduler, so do the request that has failed and those behind it.
func (in *instance) runRequests() error {
	var parked []*request
	for i, r := range in.requests {
		if r.isAbandoned() {
			continue
		}
		err := refusalIfPermanent(in.runRequest(r))
		switch {
		case err == nil || isRefusal(err):
			r.result <- err
		case errors.Is(err, errParked):
			parked = append(parked, r)
		case errors.Is(err, errQueued):
			// The commit of its event acknowledges the request.
		default:
			in.requests = append(parked, in.requests[i:]...)
			return err
		}
	}
	in.requests = parked
	return nil
}

// runRequest runs a request once. One that succeeds without a write, such as a duplicate, relies on the record in
// memory. If that is older than the request, a former owner or a restore may have changed it, so the store must confirm it.
func (in *instance) runRequest(r *request) error {
	r.effect = Stored
	if r.usedBy != nil && sameEvent(r.usedBy, in.data.start) {
		return nil
	}
	err := r.do(in)
	r.mayQueue = in.data.mayQueue()
	if err == nil && !r.isWaiter && !r.isConfirmed && r.version == in.data.version {
		return in.engine.opts.Records.CheckCurrent(in.ctx, in.data.rec)
	}
	return err
}

// rollBack forgets what is not committed, after a failure of the store or the scheduler. The requests run again
// after a backoff.
func (in *instance) rollBack(err error) {
	in.turns.abort()
	in.requests = slices.Concat(in.data.unsaved, in.requests)
	if !in.data.loaded() && failures.PermanentFromStore(err) {
		// The store does not accept a key with this id, so no retry can load the record.
		for _, r := range in.requests {
			r.result <- refusalIfPermanent(err)
		}
		in.requests = nil
		in.mustReload = false
		return
	}
	if in.data.loaded() || in.turns.wait.reason == forPermit {
		in.mustReload = true
		in.data.unload()
	}
	if in.ctx.Err() != nil {
		return
	}
	// Only the user can bring a key back. An event that waited for that would keep its subscription's slot from other instances.
	lacksKey := errors.As(err, new(record.DecryptError))
	in.requests = slices.DeleteFunc(in.requests, func(r *request) bool {
		r.tries++
		if r.tries < maxTries && !lacksKey {
			return false
		}
		r.result <- err
		return true
	})
	in.reloadAt = in.committer.nextRetry()
	in.report(ownWork, err)
}
