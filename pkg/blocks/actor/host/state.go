package host

import (
	"context"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// GetState reads a key of an actor: for its activation on this sidecar, or else without one. If the key has no value, the
// item's Data is empty. The error wraps ErrInvalid for a bad actor, and fenced.ErrLost if the activation has lost it.
func (h *Host) GetState(ctx context.Context, a Actor, key string) (state.Item, error) {
	if err := CheckActor(a); err != nil {
		return state.Item{}, err
	}
	name := turnIn(ctx, a)
	if name == "" {
		h.NoteCall(ctx, a)
		if value, wasDiscarded := h.discardedValue(a, key); wasDiscarded {
			return state.Item{Key: key, Data: value}, nil
		}
	}
	s := h.stateOfNewInstance(a, name)
	if s == nil {
		s = h.stateOf(a)
	}
	if s == nil {
		return h.o.State.Get(ctx, a.Type, a.ID, key)
	}
	h.noteNaming(a, name, false)
	item, err := s.Get(ctx, key)
	if errors.Is(err, fenced.ErrLost) && h.isDeactivating(a, name) { // The hook must not fail, and its writes are discarded.
		return h.o.State.Get(ctx, a.Type, a.ID, key)
	}
	return item, h.checkLoss(a, s, err)
}

// TransactState executes all operations on the state of an actor, or none. It returns ErrNotActive unless the
// actor is active on this sidecar. After fenced.ErrLost, the actor is deactivated before its next turn, unless the
// write came from an earlier activation. The writes of a stale instance's hooks succeed without an effect, as do those
// of the deactivation hook of an actor that the sidecar has lost.
func (h *Host) TransactState(ctx context.Context, a Actor, operations []state.Operation) error {
	if err := CheckActor(a); err != nil {
		return err
	}
	name := turnIn(ctx, a)
	if h.discard(a, name, operations) {
		return nil
	}
	if s := h.stateOfNewInstance(a, name); s != nil {
		return h.checkLoss(a, s, s.Transact(ctx, operations))
	}
	s := h.stateOf(a)
	if s == nil {
		return ErrNotActive
	}
	h.noteNaming(a, name, true)
	h.awaitDeactivation(ctx, a, name)
	current := func() error { return h.checkCurrent(a, name) }
	err := current()
	if !errors.Is(err, errFormerInstance) { // a later turn can still begin while the transaction waits for the store
		err = s.TransactIf(ctx, operations, current)
	}
	if errors.Is(err, errFormerInstance) {
		h.noteLostSave(a)
		h.o.Log.Warn("a transaction of an actor is rejected", "actor", a.String(), "error", err)
		return err
	}
	if !errors.Is(err, fenced.ErrLost) {
		return err
	}
	if h.discard(a, name, operations) { // only its claim has shown that the instance is stale
		return nil
	}
	if h.discardLost(a, name, operations) {
		return nil
	}
	return h.checkLoss(a, s, err)
}

// stateOf returns the state of an actor's activation, or nil if it has none.
func (h *Host) stateOf(a Actor) *fenced.State {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.find(a)
	if m == nil || !m.active {
		return nil
	}
	if m.state == nil {
		m.state = h.newState(m)
	}
	return m.state
}

func (h *Host) newState(m *mailbox) (s *fenced.State) {
	s = h.o.State.Activate(m.of.name, m.id, func() error { return h.mayClaim(m, s) })
	return s
}

// mayClaim returns nil if no later activation than that of s can exist. An actor that is being drained may still
// claim, because its next host waits.
func (h *Host) mayClaim(m *mailbox, s *fenced.State) error {
	unplaced := h.mayContinue()
	h.mu.Lock()
	defer h.mu.Unlock()
	isBeingReset := m.reset != nil && m.reset.state == s
	isCurrent := m.state == s || isBeingReset
	mayHaveSuccessor := m.ending != nil && m.ending.mayHaveSuccessor()
	if !isCurrent || mayHaveSuccessor {
		return fmt.Errorf("%w: %s has moved", fenced.ErrLost, m.actor())
	}
	return unplaced
}

// checkLoss deactivates an actor if the error says that the store has refused its activation. It returns the error.
func (h *Host) checkLoss(a Actor, s *fenced.State, err error) error {
	if !errors.Is(err, fenced.ErrLost) {
		return err
	}
	h.mu.Lock()
	m := h.find(a)
	unexpected := m != nil && m.state == s && m.ending == nil
	if unexpected {
		h.end(m, Lost)
	}
	h.mu.Unlock()
	if unexpected {
		h.o.Log.Warn("an actor is deactivated, because its state may be outdated, or its key "+fenced.OwnerKey+" was deleted", "actor", a.String(), "error", err)
	}
	return err
}
