package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// releasePatience is how long a predecessor lets a successor wait for the deactivation of one actor. The wait for a
	// running turn does not count.
	releasePatience = 10 * time.Second
	// releaseRetryDelay is the delay before a failed request to a predecessor is retried.
	releaseRetryDelay = 100 * time.Millisecond
	// maxPredecessors limits the handovers to one sidecar.
	maxPredecessors = 1000
)

// predecessor is a replica that is still deactivating actors that have moved away from it; see handover.go.
type predecessor struct {
	at placementclient.Host
	// ctx ends with the handover.
	ctx    context.Context //nolint:containedctx // it is the life of the handover
	end    context.CancelFunc
	expiry *time.Timer
}

// limit returns the context for a request to the predecessor, with the retries of that request.
func (p *predecessor) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, releasePatience+handoverLease)
	stop := context.AfterFunc(p.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// predecessorsOf returns the replicas that may still have an actor.
func (h *Host) predecessorsOf(a Actor) []*predecessor {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.predecessors) == 0 {
		return nil
	}
	if m := h.find(a); m != nil && m.active {
		return nil
	}
	return slices.Collect(maps.Values(h.predecessors))
}

// awaitPredecessors returns when no other replica has an actor, or when one of the contexts ends.
func (h *Host) awaitPredecessors(caller, turn context.Context, a Actor) {
	all := h.predecessorsOf(a)
	if len(all) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(turn)
	defer cancel()
	defer context.AfterFunc(caller, cancel)()
	var requests sync.WaitGroup
	for _, p := range all {
		requests.Go(func() {
			for h.requestRelease(ctx, p, a) == running {
				continue
			}
		})
	}
	requests.Wait()
}

// requestRelease returns the response to releaseMethod, or "" if the predecessor sends none in time.
func (h *Host) requestRelease(ctx context.Context, p *predecessor, a Actor) string {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	for {
		resp, err := h.callHandover(ctx, p.at, a.ID, releaseMethod, a.Type)
		if err == nil {
			return string(resp.Data)
		}
		if !backoff.Sleep(ctx, releaseRetryDelay) {
			return ""
		}
	}
}

// reenterPredecessor passes a reentrant call to the predecessor that still runs its turn: here it would wait for that
// turn, which waits for the call. It returns ErrMoved if the call belongs to no such turn.
func (h *Host) reenterPredecessor(ctx context.Context, c *Call) (*app.Response, error) {
	for _, p := range h.predecessorsOf(c.Actor) {
		// The call itself cannot be the probe, because it may have run if its connection breaks.
		probe, cancel := p.limit(ctx)
		drains := h.drains(probe, p.at, c.Actor)
		cancel()
		if !drains {
			continue
		}
		if resp, err := h.forward(ctx, p.at, c); !errors.Is(err, ErrMoved) {
			return resp, err
		}
	}
	return nil, ErrMoved
}

// handoverCalls is the Handler of handoverType.
type handoverCalls struct{ host *Host }

var _ Handler = handoverCalls{}

// Turn implements Handler. Only replicas of the app may change a handover: they can take its actors in any case.
func (r handoverCalls) Turn(ctx context.Context, c *Call) (*app.Response, error) {
	h := r.host
	if c.Caller.AppID != h.o.AppID && c.Request.Path != runsMethod {
		return nil, fmt.Errorf("%w: only replicas of the app %q hand actors to each other", ErrDenied, h.o.AppID)
	}
	var response string
	var err error
	switch c.Request.Path {
	case beginMethod:
		response, err = h.keepPredecessor(c.ID, string(c.Request.Data))
	case endMethod:
		h.removePredecessor(c.ID)
	case releaseMethod:
		response, err = h.releaseActor(ctx, Actor{Type: string(c.Request.Data), ID: c.ID}, get(c.Request.Header, repeatsHeader) != "")
	case runsMethod:
		response = h.turnState(Actor{Type: string(c.Request.Data), ID: c.ID})
	default:
		err = fmt.Errorf("a handover has no method %.100q", c.Request.Path)
	}
	if err != nil {
		return nil, err
	}
	return &app.Response{Status: http.StatusOK, Header: http.Header{}, Data: []byte(response)}, nil
}

// Deactivate implements Handler.
func (handoverCalls) Deactivate(context.Context, Actor, Reason) error { return nil }

// keepPredecessor begins or renews a handover to this sidecar.
func (h *Host) keepPredecessor(id, address string) (response string, _ error) {
	if _, _, err := net.SplitHostPort(address); err != nil || len(address) > maxName {
		return "", fmt.Errorf("%w: the address %.100q of a handover is not HOST:PORT", ErrInvalid, address)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.predecessors[id]; p != nil {
		if !p.expiry.Stop() { // the lease has expired, and its callback waits for the lock
			return "", nil
		}
		p.expiry.Reset(handoverLease)
		return renewed, nil
	}
	if len(h.predecessors) >= maxPredecessors {
		return "", fmt.Errorf("%w: %d replicas hand actors to this one already", ErrFull, maxPredecessors)
	}
	ctx, end := context.WithCancel(h.background)
	h.predecessors[id] = &predecessor{
		at: placementclient.Host{Address: address, AppID: h.o.AppID}, ctx: ctx, end: end,
		expiry: time.AfterFunc(handoverLease, func() { h.removePredecessor(id) }),
	}
	return "", nil
}

func (h *Host) removePredecessor(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.predecessors[id]; p != nil {
		p.expiry.Stop()
		p.end()
		delete(h.predecessors, id)
	}
}
