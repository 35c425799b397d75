package host

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// The built-in retries are for calls that have not run. Their backoff delays grow from firstDelay to maxDelay. They
	// take about 12 seconds, in which placement replaces a host that is gone, or 5 for a type without a host.
	routeRetries, noHostRetries = 20, 13
	firstDelay, maxDelay        = 20 * time.Millisecond, time.Second
	// An attempt to reach an unreachable host takes seconds, so these limit the total time of such attempts. A call outlasts
	// a handover. A firing is returned to the scheduler sooner, because this sidecar may be the one that is cut off, and
	// another can deliver it.
	callConnectTimeout, firingConnectTimeout = 18 * time.Second, 2 * time.Second

	// watchEvery is how often a call that waits for another sidecar checks whether that sidecar still hosts the actor.
	watchEvery = 2 * time.Second
)

const callerHeader, callerNamespaceHeader = "Dapr-Caller-App-Id", "Dapr-Caller-Namespace"

// Call runs a call on the sidecar that hosts its actor, and may change the header of its request. The response
// has no Body, and is nil for a reminder or a timer on another sidecar.
//
// A call that has not run is retried while its actor moves, its host is unreachable or its app wakes. One that may have
// run is retried only by a declared policy, and only if it is a method. An error is the Handler's, Placement's, one of
// this package, or the gRPC status that another sidecar has sent, whose message is complete for the app.
//
// A turn that has begun goes on for up to 10 seconds after ctx has ended, and Call waits for that.
func (h *Host) Call(ctx context.Context, c Call) (*app.Response, error) {
	if err := CheckActor(c.Actor); err != nil {
		return nil, err
	}
	c.Caller = Caller{AppID: h.o.AppID, Namespace: h.o.Namespace}
	header := c.header()
	if c.Reminder == nil {
		header[callerHeader], header[callerNamespaceHeader] = h.caller, h.callerNamespace
	}
	h.setChain(header)

	r := route{host: h, call: &c}
	declared := h.o.Rules.ForActor(c.Type, c.ID)
	if declared == nil {
		return r.deliver(ctx)
	}
	r.builtIn = declared.BuiltIn
	if c.Reminder != nil { // its failure policy applies
		return r.deliver(ctx)
	}
	policies := *declared
	policies.Timeout = 0 // the timeout begins with the turn
	target := outbound.Target{Declared: func() *resiliency.Policies { return &policies }, Final: isFinal}
	var resp *app.Response
	err := outbound.Do(ctx, &target, 0, func(ctx context.Context) (err error) {
		resp, err = r.deliver(ctx)
		return err
	})
	return resp, err
}

// header returns the header of the request, which it creates if necessary.
func (c *Call) header() http.Header {
	if c.Request == nil {
		c.Request = new(app.Request)
	}
	if c.Request.Header == nil {
		c.Request.Header = make(http.Header)
	}
	return c.Request.Header
}

// route holds the retry state of one call on its way to its actor.
type route struct {
	host    *Host
	call    *Call
	builtIn *resiliency.Policy // replaces the built-in retries, unless it is nil
	retries int                // built-in retries across all attempts, so that declared retries do not multiply them
	waited  time.Duration      // how long its attempts have waited in vain for a connection
	hold    workload.Hold
}

// deliver tries the call until it has run, or the built-in retries are used up.
func (r *route) deliver(ctx context.Context) (*app.Response, error) {
	for {
		resp, err := r.attempt(ctx)
		if err == nil {
			return resp, nil
		}
		woken, asleep := r.wake(ctx, err)
		if asleep != nil {
			return nil, asleep
		}
		if woken {
			r.retries, r.waited = 0, 0
			continue
		}
		delay, again := r.next(err)
		if !again {
			return nil, err
		}
		if err := r.pause(ctx, delay, err); err != nil {
			return nil, err
		}
	}
}

// pause waits before a built-in retry. If the call cannot wait, the error wraps the failure of its last attempt.
func (r *route) pause(ctx context.Context, delay time.Duration, failure error) error {
	release, err := admission.Hold(ctx, "a host of the actor type "+r.call.Type, "check that its app runs")
	if err != nil {
		return fmt.Errorf("%w: %w", failure, err)
	}
	defer release()
	if !backoff.Sleep(ctx, delay) {
		return failure
	}
	return nil
}

// wake holds the call of a method that has found no host, if that wakes an app. A firing waits in the scheduler instead.
func (r *route) wake(ctx context.Context, err error) (woken bool, _ error) {
	w, canWake := r.host.o.Placement.(Waker)
	if !canWake || r.call.Reminder != nil || !errors.Is(err, placementclient.ErrNoHost) {
		return false, nil
	}
	return w.AwaitHost(ctx, &r.hold, r.call.Type)
}

// next reports whether a built-in retry follows an error, and when.
func (r *route) next(err error) (delay time.Duration, again bool) {
	p := resiliency.Policy{MaxRetries: routeRetries, Wait: resiliency.Exponential(firstDelay, maxDelay)}
	switch {
	case errors.Is(err, ErrMoved): // nothing has failed, so no policy turns this off
	case errors.Is(err, placementclient.ErrNoHost):
		p.MaxRetries = noHostRetries
	case !errors.Is(err, ErrNotRun):
		return 0, false
	case r.isFiring() && r.waited > firingConnectTimeout:
		return 0, false
	case r.builtIn != nil:
		p = *r.builtIn
	case r.waited > callConnectTimeout:
		return 0, false
	}
	if p.MaxRetries >= 0 && r.retries >= p.MaxRetries {
		return 0, false
	}
	r.retries++
	return p.Wait(r.retries), true
}

// isFiring reports whether the call comes from the scheduler, which sends it again if it is given back.
func (r *route) isFiring() bool { return r.call.Reminder != nil && !r.call.Reminder.GetIsTimer() }

func (r *route) attempt(ctx context.Context) (*app.Response, error) {
	h, c := r.host, r.call
	to, err := h.locate(ctx, c)
	if err != nil {
		return nil, err
	}
	if !to.Local {
		began := time.Now()
		resp, err := h.forward(ctx, to, c)
		if errors.Is(err, errUnreachable) {
			r.waited += time.Since(began)
		}
		return resp, err
	}
	return h.run(ctx, c.clone())
}

// locate returns the host of a call's actor.
func (h *Host) locate(ctx context.Context, c *Call) (placementclient.Host, error) {
	if h.reenters(c) { // Lookup would hold it while the actor is drained, and the drain waits for it
		return placementclient.Host{Local: true}, nil
	}
	return h.o.Placement.Lookup(ctx, c.Type, c.ID)
}

var errHostGone = errors.New("its sidecar has not responded, and no longer hosts it")

// forward passes a call to another sidecar.
func (h *Host) forward(ctx context.Context, to placementclient.Host, c *Call) (resp *app.Response, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(watchEvery, func() { h.watch(ctx, c.Actor, to, cancel) }).Stop()
	return h.send(ctx, to, c)
}

func (h *Host) target(to placementclient.Host) peer.Target {
	return peer.Target{Address: to.Address, AppID: to.AppID, Namespace: h.o.Namespace, Secret: h.secrets.of(to)}
}

// Reach returns nil if another sidecar accepts a connection of this one.
func (h *Host) Reach(ctx context.Context, to placementclient.Host) error {
	return h.peers.Reach(ctx, h.target(to))
}

func (h *Host) send(ctx context.Context, to placementclient.Host, c *Call) (resp *app.Response, err error) {
	target := h.target(to)
	if c.Reminder != nil {
		err = h.peers.CallReminder(ctx, target, c.Reminder, c.Callback)
	} else {
		resp, err = h.peers.CallActor(ctx, target, c.Actor, c.Request)
	}
	if err == nil {
		return resp, nil
	}
	if unreachable(err) {
		h.peers.Forget(target)
		h.secrets.forget(to)
	}
	if noResponse := unreachable(err) || ctx.Err() != nil; noResponse && h.o.Unanswered != nil {
		h.o.Unanswered(to)
	}
	return nil, fromPeer(ctx, withResponse(err))
}

// watch cancels a call whose sidecar has lost the actor, unless that sidecar confirms that it is still draining the turn.
// Otherwise the sidecar is paused or cut off, so the connection would not fail for minutes.
func (h *Host) watch(ctx context.Context, a Actor, callee placementclient.Host, cancel context.CancelCauseFunc) {
	for ctx.Err() == nil {
		now, err := h.o.Placement.Lookup(ctx, a.Type, a.ID)
		moved := err == nil && now != callee || errors.Is(err, placementclient.ErrNoHost)
		round, end := context.WithTimeout(ctx, watchEvery)
		gone := moved && !h.drains(round, callee, a)
		<-round.Done() // the response may be on its way
		end()
		if gone {
			cancel(errHostGone)
		}
	}
}

var _ peer.ActorHandler = (*Host)(nil)

// ServeActor implements peer.ActorHandler.
func (h *Host) ServeActor(ctx context.Context, actor Actor, req *app.Request) (*app.Response, error) {
	c := &Call{Actor: actor, Request: req}
	resp, err := h.serve(ctx, c)
	return resp, toPeer(c, err)
}

// ServeReminder implements peer.ActorHandler.
func (h *Host) ServeReminder(ctx context.Context, r *internalsv1.Reminder, callback string) error {
	c := &Call{Actor: Actor{Type: r.GetActorType(), ID: r.GetActorId()}, Reminder: r, Callback: callback}
	_, err := h.serve(ctx, c)
	return toPeer(c, err)
}

// serve runs the call of another sidecar. It never forwards or retries the call: the caller does that.
func (h *Host) serve(ctx context.Context, c *Call) (*app.Response, error) {
	if err := CheckActor(c.Actor); err != nil {
		return nil, err
	}
	header := c.header()
	c.Caller = Caller{AppID: get(header, callerHeader), Namespace: get(header, callerNamespaceHeader), Remote: true}
	reenters := h.reenters(c)
	if id, ok := security.PeerID(ctx); ok {
		c.Caller = Caller{AppID: id.AppID, Namespace: id.Namespace, Remote: true, ID: &id}
		// A successor has checked the caller of the reentrant call that it passes on.
		if mayBePassedOn := reenters && id.AppID == h.o.AppID; !mayBePassedOn {
			header[callerHeader], header[callerNamespaceHeader] = []string{id.AppID}, []string{id.Namespace}
		}
	}
	if from := c.Caller.Namespace; from != "" && from != h.o.Namespace {
		return nil, fmt.Errorf("%w: the caller is in the namespace %q, and actors take calls only from their own, %q", ErrDenied, from, h.o.Namespace)
	}
	if handler := h.unplaced(c.Type); handler != nil {
		return handler.Turn(ctx, c)
	}
	if reenters { // also while its turn is drained
		return h.run(ctx, c)
	}
	if h.o.Placement.Serving() != nil || !h.Hosts(c.Type) { // Lookup would wait for tables, which the caller has
		return nil, ErrMoved
	}
	if to, err := h.o.Placement.Lookup(ctx, c.Type, c.ID); err != nil || !to.Local {
		return nil, ErrMoved
	}
	return h.run(ctx, c)
}
