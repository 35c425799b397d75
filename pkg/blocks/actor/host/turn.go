package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// abandonedTurn is how long a turn may go on after its caller has left. Then it is cut off. The caller of a reminder
// leaves whenever the scheduler or another replica restarts, so that turn has at least its Settings.DrainTimeout.
const abandonedTurn = 10 * time.Second

// run runs a call in the mailbox of its actor, on this sidecar.
func (h *Host) run(ctx context.Context, c *Call) (*app.Response, error) {
	if h.o.Authorize != nil {
		if err := h.o.Authorize(ctx, c); err != nil {
			return nil, marked{err, ErrDenied}
		}
	}
	if handler := h.concurrent(c.Type); handler != nil {
		return h.runAtOnce(ctx, handler, c)
	}
	if c.Reminder != nil && !reservedactor.Is(c.Type) {
		return h.runFiring(ctx, c)
	}
	if c.Caller.Remote && c.Reminder == nil { // its body counts like that of a request to this sidecar's API
		request := h.o.Rules.Admission().NewRequest(ctx)
		defer request.Close()
		ctx = request
		admission.AddBody(ctx, len(c.Request.Data))
	}
	return h.runTurn(ctx, c)
}

// runTurn waits for the actor's mailbox, and then calls its handler.
func (h *Host) runTurn(ctx context.Context, c *Call) (*app.Response, error) {
	header := c.Request.Header
	if get(header, ReentrancyHeader) != "" {
		if resp, err := h.reenterPredecessor(ctx, c); !errors.Is(err, ErrMoved) {
			return resp, err
		}
	}
	own, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	t := &turn{reentrancy: get(header, ReentrancyHeader), chain: header[chainHeader], cancel: cancel}
	if err := h.enter(ctx, c.Actor, t); err != nil {
		return nil, err
	}
	defer h.leave(t)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if !t.nested { // before the activation, with which the earlier turn could write
		if err := h.awaitOverruns(ctx, own, c.Actor); err != nil {
			return nil, err
		}
	}
	if err := h.activate(ctx, own, c.Actor, t); err != nil {
		if t.state != nil { // A reset may have left a new instance in the app, whose claim has taken the replica off the list.
			t.state.Abandon()
		}
		return nil, err
	}
	if t.wasReset {
		h.recordReset(c.Actor)
	}
	defer context.AfterFunc(ctx, func() {
		if backoff.Sleep(own, h.timeWithoutCaller(c)) {
			cancel(context.Cause(ctx))
		}
	})()

	if t.reentrancy != "" {
		header[ReentrancyHeader] = []string{t.reentrancy}
	}
	header[ActivationHeader] = []string{h.turnName(c.Actor, t.in.instance.first)}
	announce(header, t.name)
	t.sent = true
	overload := h.o.Rules.Admission().Watch()
	resp, err := h.perform(own, t.handler, c)
	switch {
	case err == nil:
		return resp, nil
	case errors.Is(err, ErrSkipped):
		t.sent = false
		return nil, nil
	case app.NotSent(err) && errors.Is(err, admission.ErrBusy): // the built-in retries would keep its body in memory
		t.sent = false
		return nil, err
	case app.NotSent(err), errors.Is(err, ErrNotRun):
		t.sent = false
		return nil, marked{err, ErrNotRun}
	}
	if !errors.As(err, new(resiliency.StatusError)) { // only a response shows that the app has ended the turn
		h.noteUnconfirmed(t)
	}
	if errors.Is(context.Cause(own), ErrCutOff) {
		return nil, fmt.Errorf("%w: %s may have run it", ErrCutOff, c.Actor)
	}
	if errors.Is(err, outbound.ErrTimeout) {
		err = h.withSuspicion(t, err)
	}
	if isFinal(err) {
		return nil, err
	}
	return nil, h.excuse(ctx, c, overload, err)
}

// mayContinue returns nil while running turns may go on: with valid tables, or after a planned shutdown of placement.
func (h *Host) mayContinue() error {
	if err := h.o.Placement.Serving(); !errors.Is(err, placementclient.ErrShutDown) {
		return err
	}
	return nil
}

// timeWithoutCaller returns how long the running turn of a call may go on after its caller has left.
func (h *Host) timeWithoutCaller(c *Call) time.Duration {
	if c.Reminder == nil {
		return abandonedTurn
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(abandonedTurn, h.types[c.Type].settings.DrainTimeout)
}

// activate returns nil if a turn that its mailbox has admitted may reach the app. Then the actor is active. ctx ends if
// the actor must leave.
func (h *Host) activate(caller, ctx context.Context, a Actor, t *turn) error {
	if t.nested {
		if h.mayContinue() != nil {
			return ErrMoved
		}
		return nil
	}
	m := t.in
	h.awaitPredecessors(caller, ctx, a)
	if err := h.resetIfStale(ctx, t); err != nil {
		return err
	}
	if err := caller.Err(); err != nil {
		return err
	}
	// The turn is in its mailbox already. So if the actor moves after this check, Moved finds it.
	if !h.o.Placement.Owns(a.Type, a.ID) {
		return ErrMoved
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.remembered || !m.active {
		if err := h.replaceInstance(ctx, t); err != nil {
			return err
		}
	}
	if err := caller.Err(); err != nil {
		return err
	}
	if ctx.Err() != nil { // with the lock, because evict cancels the turn of an actor that is not active
		return ErrMoved
	}
	t.previous = m.instance.latest
	m.instance.latest = t.number
	if !m.active {
		m.active = true
		m.state = t.state
		m.of.active++
	}
	return nil
}

// replaceInstance gives the actor of a turn a new instance. If the app may have the former one, it releases the lock
// until the app has deactivated that. An aborted turn can save meanwhile.
func (h *Host) replaceInstance(ctx context.Context, t *turn) error {
	m := t.in
	if m.remembered {
		m.instance.toldToDeactivate = cmp.Or(m.instance.toldToDeactivate, time.Now())
		h.mu.Unlock()
		forgotten, _ := h.makeForget(ctx, t.handler, m.actor(), Stopped)
		h.mu.Lock()
		if !forgotten {
			return fmt.Errorf("%w: the app has not responded to the deactivation of the last instance of %s, which may still run an aborted method", ErrNotRun, m.actor())
		}
		m.known, m.remembered, m.discarded = false, false, nil
	}
	m.instance = m.instance.successor(t.number)
	return nil
}

// perform calls the handler, with the declared timeout. The turn lasts until the whole response has been read.
func (h *Host) perform(ctx context.Context, handler Handler, c *Call) (resp *app.Response, err error) {
	var target outbound.Target
	if hooks := h.o.Hooks; hooks != nil {
		record := h.tested(hooks, &target, c)
		defer func() { record(resp, err) }()
	}
	if declared := h.o.Rules.For(resiliency.ToActor(c.Type)); declared != nil {
		target.Timeout = declared.Timeout
	}
	return outbound.Call(ctx, &target, 0, func(ctx context.Context) (*app.Response, error) {
		resp, err := handler.Turn(ctx, c)
		if err != nil || resp == nil || resp.Body == nil {
			return resp, err
		}
		if resp.Data, err = resp.ReadAll(h.o.Peers.MaxBodySize); err != nil {
			return nil, err
		}
		resp.Body = nil
		return resp, nil
	})
}
