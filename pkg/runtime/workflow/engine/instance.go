package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

const (
	// An instance without work stays in memory for linger, unless maxIdle do already.
	linger  = 2 * time.Second
	maxIdle = 1000

	// The pauses after a failure of the store, the scheduler or a worker grow from firstPause to longestPause.
	firstPause, longestPause = 20 * time.Millisecond, 5 * time.Second
	// maxTries is how many failures of the store or the scheduler a request sees before its caller gets the error.
	maxTries = 4
)

// These are results of request.do that its caller does not see.
var (
	errParked = errors.New("the request waits for a change of the instance")
	errQueued = errors.New("the request waits for the commit of its event")
)

// request is a call of an instance.
type request struct {
	// do runs on the instance's goroutine, with the record loaded. Its result is the answer if it is nil or a refusal.
	// After another error, it runs again.
	do func(in *instance) error
	// event is set when do has queued it.
	event *event
	// saveBy is when the event goes to the inbox, unless a turn has committed it.
	saveBy time.Time
	// caller is the app that sends a result, and attester the certificate chain of its attestation.
	caller   string
	attester []byte
	// purges lets do run on a record that cannot be verified.
	purges bool
	// waits says that a client waits for the start or the end of the instance.
	waits bool
	// execution is the one that a result belongs to, and status the instance's after the commit of the event.
	execution string
	status    protos.OrchestrationStatus

	tries     int
	answered  chan error
	abandoned <-chan struct{}
}

func (r *request) isAbandoned() bool {
	select {
	case <-r.abandoned:
		return true
	default:
		return false
	}
}

// desk is how others reach an instance. Engine.mu protects it.
type desk struct {
	mail []*request
	// notes are run by the instance's goroutine.
	notes []func()
	// woken says that the goroutine has something to look at, and attended that it exists.
	woken, attended bool
	idle, removed   bool
	troubles        map[effectKey]*trouble
	warned          time.Time
}

// instance is an instance that this sidecar owns, and has in memory. Only its goroutine uses the fields after left.
type instance struct {
	e  *Engine
	id string
	desk
	ctx    context.Context //nolint:containedctx // ends when the instance is removed
	cancel context.CancelFunc
	// left is closed when the goroutine of a released instance is done.
	left chan struct{}

	// rec and index are nil until the record is loaded, and after a write whose outcome is unknown.
	rec   *record.Instance
	index *historyIndex
	// unverified is why the record has failed its verification, or nil.
	unverified error
	// start is the ExecutionStarted, which may wait for the first turn, or for its commit.
	start *event
	// commits counts the writes, so that parked requests run again.
	commits int

	backlog []*request // not yet run, or parked
	// unsaved have queued events. These and the inbox before them wait for a turn.
	unsaved []*request
	saveBy  time.Time // the earliest of unsaved
	// terminating says that an ExecutionTerminated waits, and due that the start time has come.
	terminating, due bool
	// steered says that a suspension or a resumption waits, and suspended what holds after all of them.
	steered, suspended bool
	// retryStalled lets a stalled instance try a turn.
	retryStalled bool
	tried        attempt
	turn         *turn

	recovery
	// effects are on their way to other instances, and activities wait for their results.
	effects    map[effectKey]*effect
	activities map[effectKey]struct{}
	sending    chan struct{} // limits the calls of effects

	alarm       *time.Timer
	pauses      backoff.Doubling
	pausedUntil time.Time // nothing is done before
	turnAfter   time.Time // no turn begins before
	idleUntil   time.Time
	// doubt is set from a failed write until the record is loaded again.
	doubt *doubt
}

func newInstance(e *Engine, id string) *instance {
	in := &instance{
		e: e, id: strings.Clone(id), left: make(chan struct{}), retryStalled: true, pauses: backoff.Doubling{First: firstPause, Longest: longestPause, Jitter: true},
		effects: make(map[effectKey]*effect), activities: make(map[effectKey]struct{}),
	}
	in.ctx, in.cancel = context.WithCancel(e.life)
	return in
}

// wake makes the instance's goroutine look at its desk. The caller holds Engine.mu.
func (in *instance) wake() {
	if in.attend() {
		in.e.working.Go(in.work)
	}
}

// attend is wake, but reports whether the caller must be that goroutine.
func (in *instance) attend() bool {
	if in.removed {
		return false
	}
	in.setIdle(false)
	in.e.wakings++
	was := in.attended
	in.woken, in.attended = true, true
	return !was
}

// post wakes the instance, with a note that may be nil.
func (in *instance) post(note func()) {
	in.e.mu.Lock()
	defer in.e.mu.Unlock()
	if note != nil {
		in.notes = append(in.notes, note)
	}
	in.wake()
}

func (in *instance) setIdle(idle bool) {
	if idle && !in.idle {
		in.e.idle++
	} else if !idle && in.idle {
		in.e.idle--
	}
	in.idle = idle
}

// work is the instance's goroutine. It asks the worker itself if there is nothing else to do, which saves a handover.
func (in *instance) work() {
	for t := in.drain(); t != nil && in.ask(t); {
		t = in.drain()
	}
}

// drain works until the desk is empty. It returns a turn that is to be sent to a worker, or nil.
func (in *instance) drain() (unasked *turn) {
	e := in.e
	for {
		e.mu.Lock()
		if !in.woken {
			in.leaveDesk()
			e.mu.Unlock()
			return unasked
		}
		notes, removed := in.notes, in.removed
		in.backlog = append(in.backlog, in.mail...)
		in.mail, in.notes, in.woken = nil, nil, false
		e.mu.Unlock()

		if removed {
			in.leave()
			return nil
		}
		if t := unasked; t != nil {
			unasked = nil
			e.working.Go(func() {
				if in.ask(t) {
					in.work()
				}
			})
		}
		for _, note := range notes {
			note()
		}
		in.pass()
		if t := in.turn; t != nil && !t.asked {
			t.asked, unasked = true, t
		}
	}
}

// leave passes all requests of a released instance back, so that they go to its next owner.
func (in *instance) leave() {
	for _, r := range slices.Concat(in.unsaved, in.backlog) {
		r.answered <- host.ErrMoved
	}
	if in.alarm != nil {
		in.alarm.Stop()
	}
	close(in.left)
}

// leaveDesk ends the work of the goroutine, and sets the alarm for the next thing to do. The caller holds Engine.mu.
func (in *instance) leaveDesk() {
	in.attended = false
	var at time.Time
	switch now := time.Now(); {
	case in.rec == nil && (in.doubt != nil || len(in.backlog) > 0):
		at = in.pausedUntil
	case len(in.unsaved) > 0:
		at = in.saveBy
	case in.turn == nil && in.rec != nil && in.runnable():
		at = in.turnAfter
	case in.canRest():
		in.rest()
	case len(in.backlog) > 0 || in.turn != nil || in.busy():
	case in.rec == nil || !in.rec.Exists() || in.e.idle >= maxIdle || !in.idleUntil.IsZero() && !now.Before(in.idleUntil):
		in.e.remove(in)
	default:
		if in.idleUntil.IsZero() {
			in.idleUntil = now.Add(linger)
		}
		at = in.idleUntil
		in.setIdle(true)
	}
	switch {
	case at.IsZero() && in.alarm != nil:
		in.alarm.Stop()
	case at.IsZero():
	case in.alarm == nil:
		in.alarm = time.AfterFunc(time.Until(at), func() { in.post(nil) })
	default:
		in.alarm.Reset(time.Until(at))
	}
}

// pass does all that can be done without waiting for others.
func (in *instance) pass() {
	if len(in.backlog) > 0 {
		in.idleUntil = time.Time{}
	}
	if in.rec == nil && (time.Now().Before(in.pausedUntil) || in.doubt == nil && len(in.backlog) == 0) {
		return
	}
	err := in.advance()
	for permanent.FromStore(err) && len(in.unsaved) > 0 {
		if err = in.saveEach(); err == nil {
			err = in.advance()
		}
	}
	if err != nil {
		in.setBack(err)
		return
	}
	if in.rec != nil && in.turn == nil && !in.busy() {
		in.disarm()
	}
}

func (in *instance) advance() error {
	if in.rec == nil {
		if err := in.load(); err != nil {
			return err
		}
	}
	if why := in.distrust(); why != nil {
		in.turnAway(why)
		return nil
	}
	if err := in.conclude(); err != nil {
		return err
	}
	for before := -1; before != in.commits; {
		before = in.commits
		if err := in.runBacklog(); err != nil {
			return err
		}
		if err := in.proceed(); err != nil {
			return err
		}
	}
	if in.turn == nil && in.turnAfter.IsZero() {
		in.resolved(ownWork)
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

// setBack forgets what is not committed, after a failure of the store or the scheduler. The requests run again
// after a pause.
func (in *instance) setBack(err error) {
	in.dropTurn()
	in.backlog = slices.Concat(in.unsaved, in.backlog)
	if in.rec == nil && permanent.FromStore(err) { // the store takes no key with this id
		for _, r := range in.backlog {
			r.answered <- refusalIfPermanent(err)
		}
		in.backlog, in.doubt = nil, nil
		return
	}
	if in.rec != nil {
		if in.doubt == nil {
			in.doubt = &doubt{}
		}
		in.doubt.ended = in.index.Ended
	}
	in.rec, in.index, in.start, in.unsaved = nil, nil, nil, nil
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
	in.pausedUntil = time.Now().Add(in.pauses.Next())
	in.troubled(ownWork, err)
}

// busy reports whether the instance has work that would be lost with the sidecar, and so needs its recovery reminder.
func (in *instance) busy() bool {
	return len(in.effects) > 0 || len(in.activities) > 0 || in.rec != nil && in.wantsTurn()
}
