package host

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// If the app has not confirmed an actor's deactivation, and another replica has had the actor since, the app's instance is
// stale. Package fenced finds that out, and the Host then resets the actor: it makes the app forget it before the next turn.

const (
	// checkTimeout limits how long a turn waits for the store to say whether the app's instance is stale.
	checkTimeout = time.Second
	// checkReadTimeout limits the read itself, for which the actor's own use of its state waits.
	checkReadTimeout = 5 * time.Second
	// storePause is how long the Host does without optional waits for the store, after one of them has failed.
	storePause = 3 * time.Second
)

// ErrActivation is wrapped by the error of Handler.Deactivate for the reason Stale if the app cannot activate the actor, and
// so cannot deactivate it either. The call that has caused the reset fails.
var ErrActivation = errors.New("the app has failed to activate the actor")

// Confirms reports whether the result of a request shows that the app has handled it. SDKs reject the deactivation of an actor
// that they do not have with 404 or 500, so most failures count. Those that a proxy or a rate limiter sends do not.
func Confirms(result error) bool {
	status, hasStatus := errors.AsType[resiliency.StatusError](result)
	switch status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return false
	}
	return result == nil || hasStatus
}

// resetIfStale resets the actor of a turn if the app's instance may be stale. It sets t.state if a new activation is checked.
// If the store fails, the turn goes on, its claim finds a stale instance, and a later turn repeats the check.
func (h *Host) resetIfStale(ctx context.Context, t *turn) error {
	m := t.in
	h.mu.Lock()
	s, needsCheck := m.state, false
	switch {
	case !m.active && h.o.State.NeedsCheck():
		s, needsCheck = h.newState(m), true
		t.state = s
	case s != nil && s.Freshness() == fenced.Unknown:
		needsCheck = time.Now().After(h.storePausedUntil)
	}
	h.mu.Unlock()
	if needsCheck {
		h.check(ctx, s)
	}
	if s == nil || s.Freshness() != fenced.Stale {
		return nil
	}
	if ctx.Err() != nil { // the actor must leave
		return ErrMoved
	}
	if err := h.reset(t, s); err != nil {
		return err
	}
	s.Reset()
	t.wasReset = true
	return nil
}

// check waits for the freshness of an activation, unless the store is slow or the turn ends. The read then goes on, because
// canceling it would waste the work of a store that is already busy.
func (h *Host) check(turn context.Context, s *fenced.State) {
	result := make(chan error, 1)
	h.working.Go(func() {
		ctx, cancel := context.WithTimeout(h.background, checkReadTimeout)
		defer cancel()
		// The read counts as a request that cannot be refused. Otherwise a window would take its wait for a slow handler, and grow.
		request := h.o.Rules.Admission().NewRequest(ctx)
		defer request.Close()
		admission.Begin(request)
		result <- s.Check(request)
	})
	var err error
	select {
	case err = <-result:
	case <-turn.Done():
	case <-time.After(checkTimeout):
		err = context.DeadlineExceeded
	}
	if err != nil {
		h.o.Log.Debug("a turn begins before the store has said whether its actor needs a reset", "error", err)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.storePausedUntil = time.Now().Add(storePause)
	}
}

// reset makes the app forget a stale instance of the actor of a turn. Like a deactivation, it goes on if the actor moves,
// because the hooks that it has begun still use the sidecar.
func (h *Host) reset(t *turn, s *fenced.State) error {
	m, r := t.in, &reset{state: s}
	h.mu.Lock()
	m.reset = r
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(h.background, deactivateTimeout)
	defer cancel()
	result := t.handler.Deactivate(context.WithValue(ctx, resetKey{}, r), m.actor(), Stale)
	h.mu.Lock()
	defer h.mu.Unlock()
	m.reset, m.discarded = nil, nil
	if err := resetFailure(m.actor(), result); err != nil {
		return err
	}
	m.known, m.remembered = false, false
	if m.active {
		m.instance = m.instance.successor(t.number)
	}
	return nil
}

// resetFailure returns nil if the result of a reset shows that the app has no stale instance of the actor.
func resetFailure(a Actor, result error) error {
	switch {
	case errors.Is(result, ErrActivation):
		return result
	case !Confirms(result):
		return fmt.Errorf("%w: the app may have a stale instance of %s, and has not confirmed its deactivation: %w", ErrNotRun, a, result)
	}
	return nil
}

// recordReset takes the replica off the list in the owner key. Otherwise an actor whose turns use no state would be reset at
// each activation.
func (h *Host) recordReset(a Actor) {
	ctx, cancel := context.WithTimeout(h.background, checkTimeout)
	defer cancel()
	if s := h.stateOf(a); s != nil {
		_ = s.Claim(ctx) // the first use of the state repeats it
	}
}
