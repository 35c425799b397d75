package fenced

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// On Redis Cluster, a transaction cannot have the owner key together with a key in another hash slot. Such a key
// gets an owner key of its own in its slot, and a State of its own, which works only while the actor's does.

const (
	// maxSlots limits these owner keys for one activation.
	maxSlots = 10_000
	// parallelSlots is how many slots an activation writes at the same time.
	parallelSlots = 64
)

// part has the operations of a transaction that are in one slot, in their order.
type part struct {
	slot       *State // nil for the slot of the actor's owner key
	operations []state.Operation
}

// bySlot divides operations. s must be locked.
func (s *State) bySlot(operations []state.Operation) ([]part, error) {
	store, err := s.store.backend.ActorStore()
	if err != nil {
		return nil, err
	}
	if journalOf(store, s.actorType, s.id) == "" {
		return []part{{operations: operations}}, nil
	}
	var parts []part
	position := make(map[*State]int)
	for _, operation := range operations {
		slot, err := s.slotOf(operation.Key)
		if err != nil {
			return nil, err
		}
		if _, known := position[slot]; !known {
			position[slot] = len(parts)
			parts = append(parts, part{slot: slot})
		}
		own := &parts[position[slot]]
		own.operations = append(own.operations, operation)
	}
	return parts, nil
}

// slotOf returns the State that guards a key, or nil if s does. s must be locked.
func (s *State) slotOf(key string) (*State, error) {
	store, err := s.store.backend.ActorStore()
	if err != nil {
		return nil, err
	}
	suffix := store.SlotSuffix(s.actorType, s.id, OwnerKey, key)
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
	backend := &inSlot{Backend: s.store.backend, actor: s, ownerKey: OwnerKey + suffix}
	backend.slot = New(backend).Activate(s.actorType, s.id, func() error { return nil })
	s.slots[suffix] = backend.slot
	return backend.slot, nil
}

// writeSlots executes the parts that are not in the slot of the actor's owner key. s must be locked.
func (s *State) writeSlots(ctx context.Context, parts []part) error {
	var group errgroup.Group
	group.SetLimit(parallelSlots)
	for _, p := range parts {
		if p.slot != nil {
			group.Go(func() error { return p.slot.Transact(ctx, p.operations) })
		}
	}
	err := group.Wait()
	for _, p := range parts {
		if p.slot != nil && p.slot.phase == lost {
			return s.follow(p.slot, s.errLost())
		}
	}
	return err
}

func (s *State) releaseSlots(ctx context.Context) error {
	var group errgroup.Group
	group.SetLimit(parallelSlots)
	for _, slot := range s.slots {
		group.Go(func() error { return slot.Release(ctx) })
	}
	return group.Wait()
}

// follow marks s as lost if the State of a slot is lost. It returns err unchanged.
func (s *State) follow(slot *State, err error) error {
	if slot.phase == lost {
		s.phase = lost
	}
	return err
}

// inSlot is the store for the State of a slot. It is used while the actor's State is locked, and does not change that,
// because several slots work at the same time.
type inSlot struct {
	Backend
	actor, slot *State
	ownerKey    string
}

// ActorStore implements Backend, for a store without slots.
func (b *inSlot) ActorStore() (state.ActorStore, error) {
	s, err := b.Backend.ActorStore()
	return state.ActorStore{Name: s.Name, Unique: s.Unique}, err
}

// GetActorKey implements Backend. It is called only for the owner key.
func (b *inSlot) GetActorKey(ctx context.Context, actorType, id, _ string) (state.Item, error) {
	item, err := b.Backend.GetActorKey(ctx, actorType, id, b.ownerKey)
	if err != nil || b.actor.phase == lost { // after the end, the key is read to be deleted
		return item, err
	}
	// After the read, as in readForClaim: a successor claims the actor before any of its slots.
	o, err := b.actor.readOwner(ctx)
	if err == nil && !b.actor.has(o) {
		b.slot.phase = lost
		return item, b.actor.errLost()
	}
	return item, err
}

// TransactActorKeys implements Backend. The first operation applies to the owner key.
func (b *inSlot) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	operations = slices.Clone(operations)
	operations[0].Key = b.ownerKey
	return b.Backend.TransactActorKeys(ctx, actorType, id, operations)
}
