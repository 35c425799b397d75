package host

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

const (
	// releasePatience is how long a predecessor lets a successor wait for the deactivation of one actor.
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

// awaitPredecessors returns when no other replica has an actor, or when ctx ends.
func (h *Host) awaitPredecessors(ctx context.Context, m *mailbox) {
	h.mu.Lock()
	if m.active || len(h.predecessors) == 0 {
		h.mu.Unlock()
		return
	}
	all := slices.Collect(maps.Values(h.predecessors))
	h.mu.Unlock()
	var requests sync.WaitGroup
	for _, p := range all {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, releasePatience+handoverLease)
			defer cancel()
			defer context.AfterFunc(p.ctx, cancel)()
			for {
				_, err := h.callHandover(ctx, p.at, m.id, releaseMethod, m.of.name)
				if err == nil || !backoff.Sleep(ctx, releaseRetryDelay) {
					return
				}
			}
		})
	}
	requests.Wait()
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
		err = h.releaseActor(ctx, Actor{Type: string(c.Request.Data), ID: c.ID})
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
