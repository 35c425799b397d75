package host

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Most SDKs do not stop a method when its request is cancelled, and do not name the turn when they save state. So a turn
// that was cut off could overwrite what a later one has saved. Its request stays open instead, because only the response
// shows that the app has ended it, and the actor's next turn on this host waits for that.
//
// Once the request is closed, the Host cannot learn when the method ends. The next turn then gets a new instance of the
// actor, because an SDK keeps unsaved changes in the instance: a method that fails would discard those of the next turn,
// and one that goes on would add its own to them.

const (
	// overrunWaitTimeout is how long after a turn was cut off other calls wait for it. Then they fail, because the method
	// may be waiting for one of them.
	overrunWaitTimeout = 10 * time.Second
	// overrunLimit is when the request is closed and the next turn begins, so that no actor is blocked for good.
	overrunLimit = 5 * time.Minute
	// unwindTime is how long the next turn waits for a method that was cancelled, which may want to save its progress.
	unwindTime = time.Second
)

// overrun is a method that may still run in the app, although its turn has ended in the sidecar.
type overrun struct {
	began  time.Time
	cancel context.CancelFunc
	// ended is closed when the request has returned, and over when the actor's next turn may begin.
	ended, over chan struct{}
	// cancelled says that the request was closed as soon as the turn was cut off.
	cancelled bool
}

// mayRun reports whether the app may still run the method. It is false for a nil overrun, and after overrunLimit.
func (o *overrun) mayRun() bool {
	return o != nil && time.Since(o.began) < overrunLimit && (o.cancelled || !goroutine.IsClosed(o.ended))
}

// Outlast is for a Handler's Turn whose app does not stop when a request is cancelled. It calls request, which must
// return when the app has ended the turn, or soon after its own context has ended. If ctx ends first, Outlast returns
// that error, request goes on, and the actor's next turn waits for it.
func Outlast[R any](ctx context.Context, h *Host, a Actor, request func(context.Context) (R, error)) (R, error) {
	return CancelOrOutlast(ctx, h, a, false, request)
}

// CancelOrOutlast is like Outlast, but ends the context of request together with ctx if that is both useful and safe.
// It is useful if the method is cancellable, which means that it learns when its request is closed. It is safe if the
// app names its turns when it uses their state, so that a late write can be rejected: see InTurn.
func CancelOrOutlast[R any](ctx context.Context, h *Host, a Actor, cancellable bool, request func(context.Context) (R, error)) (R, error) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	o := &overrun{cancel: cancel, ended: make(chan struct{})}
	var result R
	var err error
	go func() {
		goroutine.GrowStackForRequest()
		defer close(o.ended)
		defer cancel()
		result, err = request(life)
	}()
	select {
	case <-o.ended:
		return result, err
	case <-ctx.Done():
	}
	o.began = time.Now()
	o.over = make(chan struct{})
	h.mu.Lock()
	isSafe := h.naming == namesTurns
	o.cancelled = cancellable && isSafe
	h.overruns[a] = append(h.overruns[a], o)
	if m := h.find(a); m != nil {
		m.instance.overrun = o
		o.cancelled = o.cancelled && !m.outrunsCancel
	}
	h.mu.Unlock()
	if cancellable && !isSafe {
		h.o.Log.Warn("an aborted method is not canceled, so its actor waits for it: since the app's start, no actor has used its state with the header tracestate, or one has saved without it",
			"actor", a.String())
	}
	go h.limit(a, o)
	var none R
	return none, ctx.Err()
}

// limit lets the actor's next turn begin when an overrun has ended, or when the Host has given up on it.
func (h *Host) limit(a Actor, o *overrun) {
	mayRun := o.cancelled
	if o.cancelled {
		o.cancel()
		backoff.Sleep(h.background, unwindTime)
	}
	select {
	case <-o.ended:
	case <-h.background.Done():
	case <-time.After(overrunLimit):
		mayRun = true
		h.o.Log.Warn("the app has not ended a turn that was cut off "+overrunLimit.String()+" ago, so it may run and save state beside the next turns", "actor", a.String())
	}
	o.cancel()
	<-o.ended
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.find(a); mayRun && m != nil && m.active {
		m.remembered = true
		if !o.cancelled { // the wait was in vain, perhaps because this method ends only when it is cancelled
			m.outrunsCancel = false
		}
	}
	if h.overruns[a] = slices.DeleteFunc(h.overruns[a], func(other *overrun) bool { return other == o }); len(h.overruns[a]) == 0 {
		delete(h.overruns, a)
	}
	close(o.over)
}

// awaitUnwinding gives an aborted method unwindTime to end, and releases the lock meanwhile. It is for a deactivation for which no
// other host waits. The store may refuse all saves then, and only that of the deactivation hook can be discarded. o may be nil.
func (h *Host) awaitUnwinding(o *overrun) {
	if !o.mayRun() {
		return
	}
	h.mu.Unlock()
	defer h.mu.Lock()
	select {
	case <-o.ended:
	case <-time.After(time.Until(o.began.Add(unwindTime))):
	}
}

// noteLostSave records that a write of an actor's former instance was rejected.
func (h *Host) noteLostSave(a Actor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.find(a); m != nil && m.instance.formerOverrun.mayRun() {
		m.outrunsCancel = true
	}
}

// awaitOverruns returns nil when the app has ended the earlier turns of an actor. turn ends if the actor must leave.
func (h *Host) awaitOverruns(caller, turn context.Context, a Actor) error {
	h.mu.Lock()
	all := slices.Clone(h.overruns[a])
	h.mu.Unlock()
	for _, o := range all {
		select {
		case <-o.over:
		case <-caller.Done():
			return caller.Err()
		case <-turn.Done():
			return ErrMoved
		case <-time.After(time.Until(o.began.Add(overrunWaitTimeout))):
			return fmt.Errorf("%w: the app still runs a turn of %s that was cut off %s ago: wait for its end, or restart the app",
				ErrFull, a, time.Since(o.began).Round(time.Second))
		}
	}
	return nil
}
