package fenced

import (
	"context"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

// On a Redis Cluster, a transaction cannot have the owner key together with a key in another hash slot. Such a key
// gets an owner key of its own in its slot, and a State of its own, which works only while the actor's does.

// maxSlots limits these owner keys for one activation.
const maxSlots = 10_000

// slotOf returns the State that guards the keys of the operations, or nil if s does. s must be locked.
func (s *State) slotOf(operations ...state.Operation) (*State, error) {
	store, err := s.store.backend.ActorStore()
	if err != nil {
		return nil, err
	}
	first := operations[0].Key
	suffix := store.SlotSuffix(s.actorType, s.id, OwnerKey, first)
	for _, operation := range operations[1:] {
		if key := operation.Key; store.SlotSuffix(s.actorType, s.id, OwnerKey, key) != suffix {
			return nil, fmt.Errorf("%w: on a Redis Cluster, the keys %.100q and %.100q must be in the same hash slot: put the actor's id in braces, or save one key at a time",
				ErrInvalid, first, key)
		}
	}
	if slot := s.slots[suffix]; slot != nil || suffix == "" {
		return slot, nil
	}
	if len(s.slots) == maxSlots {
		s.phase = lost
		return nil, fmt.Errorf("%w: it has used keys in %d hash slots: put its id in braces", s.errLost(), maxSlots)
	}
	if s.slots == nil {
		s.slots = make(map[string]*State)
	}
	s.slots[suffix] = New(inSlot{s.store.backend, s, OwnerKey + suffix}).Activate(s.actorType, s.id, func() error { return nil })
	return s.slots[suffix], nil
}

// follow makes s lost if the State of a slot is. It returns the error.
func (s *State) follow(slot *State, err error) error {
	if slot.phase == lost {
		s.phase = lost
	}
	return err
}

// inSlot is the store for the State of a slot. It is used while the actor's State is locked.
type inSlot struct {
	Backend
	actor    *State
	ownerKey string
}

// ActorStore implements Backend, for a store without slots.
func (b inSlot) ActorStore() (state.ActorStore, error) {
	s, err := b.Backend.ActorStore()
	return state.ActorStore{Name: s.Name, Unique: s.Unique}, err
}

// GetActorKey implements Backend. It is called only for the owner key.
func (b inSlot) GetActorKey(ctx context.Context, actorType, id, _ string) (state.Item, error) {
	item, err := b.Backend.GetActorKey(ctx, actorType, id, b.ownerKey)
	if err == nil && b.actor.phase != lost { // after the end, the key is read to be deleted
		// After the read, as in readForClaim: a successor claims the actor before any of its slots.
		_, err = b.actor.readOwn(ctx)
	}
	return item, err
}

// TransactActorKeys implements Backend. The first operation is that for the owner key.
func (b inSlot) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	operations = slices.Clone(operations)
	operations[0].Key = b.ownerKey
	return b.Backend.TransactActorKeys(ctx, actorType, id, operations)
}
