package host

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// No SDK stops a method when its request is cancelled, and none names the turn when it saves state. So a turn that
// was cut off could overwrite what a later one has saved. Its request stays open instead, because only the response
// shows that the app has ended it, and the actor's next turn on this host waits for that.

const (
	// overrunWaitTimeout is how long after a turn was cut off other calls wait for it. Then they fail, because the method
	// may be waiting for one of them.
	overrunWaitTimeout = 10 * time.Second
	// overrunLimit is when the request is cancelled and the next turn begins, so that no actor is blocked for good.
	overrunLimit = 5 * time.Minute
)

// overrun is a request that is still pending in the app, although its turn has ended in the sidecar.
type overrun struct {
	began  time.Time
	cancel context.CancelFunc
	ended  chan struct{}
}

// Outlast is for a Handler's Turn whose app does not stop when a request is cancelled. It calls request, which must
// return when the app has ended the turn, or soon after its own context has ended. If ctx ends first, Outlast returns
// that error, request goes on, and the actor's next turn waits for it.
func Outlast[R any](ctx context.Context, h *Host, a Actor, request func(context.Context) (R, error)) (R, error) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	o := &overrun{cancel: cancel, ended: make(chan struct{})}
	var result R
	var err error
	go func() {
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
	h.mu.Lock()
	h.overruns[a] = append(h.overruns[a], o)
	h.mu.Unlock()
	go h.limit(a, o)
	var none R
	return none, ctx.Err()
}

// limit forgets an overrun when it has ended, and ends it after overrunLimit or with the Host.
func (h *Host) limit(a Actor, o *overrun) {
	select {
	case <-o.ended:
	case <-h.background.Done():
	case <-time.After(overrunLimit):
		h.o.Log.Warn("the app has not ended a turn that was cut off "+overrunLimit.String()+" ago, so it may run and save state beside the next turns", "actor", a.String())
	}
	o.cancel()
	<-o.ended
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.overruns[a] = slices.DeleteFunc(h.overruns[a], func(other *overrun) bool { return other == o }); len(h.overruns[a]) == 0 {
		delete(h.overruns, a)
	}
}

// awaitOverruns returns nil when the app has ended the earlier turns of an actor. turn ends if the actor must leave.
func (h *Host) awaitOverruns(caller, turn context.Context, a Actor) error {
	h.mu.Lock()
	all := slices.Clone(h.overruns[a])
	h.mu.Unlock()
	for _, o := range all {
		select {
		case <-o.ended:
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
