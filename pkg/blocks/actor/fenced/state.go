package fenced

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// claimAttempts is how often a claim is tried while the last owner changes the owner key.
const claimAttempts = 10

// State is the state of an actor for one activation. It is safe for concurrent use.
type State struct {
	store         *Store
	self          *sidecar
	actorType, id string
	mayClaim      func() error
	token         uuid.UUID
	freshness     atomic.Uint32 // a Freshness
	// outstanding is set from the first attempt to claim until the release.
	outstanding atomic.Bool

	mu sync.Mutex
	// busy exists during a claim or a write, and is closed at its end. Whoever has made it may use the
	// following fields.
	busy chan struct{}
	// checked is the owner key that Check has read, until the claim.
	checked *owner
	// read is nil unless the claim has found a listing that no marker has announced. Those from before markers stem even from a
	// healthy move, so the running turn may write the keys that it has read again, which are these.
	read     map[string]bool
	slots    map[string]*State // by the suffix of their owner keys
	prefixes map[string]bool   // those that takePrefixes has taken
	writes   uint32
	claim    uint32 // the number of the write that was the last attempt to claim
	phase    phase
	// unfinished says that the owner key may name a journal.
	unfinished bool
}

type phase uint8

const (
	unclaimed phase = iota
	owning
	// unsettled: the store may still execute a write that has failed, until the owner key changes.
	unsettled
	lost
)

// Activate returns the state for a new activation of an actor, without calling the store. Call Release at its end.
//
// mayClaim returns an error if the actor may have moved. It keeps a host that has been paused from taking
// the owner key from its successor, which would be safe, but would fail a call of the successor.
func (s *Store) Activate(actorType, id string, mayClaim func() error) *State {
	return &State{store: s, self: s.self.Load(), actorType: actorType, id: id, mayClaim: mayClaim, token: uuid.New()}
}

// Get reads a key. If it has no value, the item's Data is empty. An activation that has lost the actor learns that
// only from its next transaction.
func (s *State) Get(ctx context.Context, key string) (state.Item, error) {
	if err := checkKey(key); err != nil {
		return state.Item{}, err
	}
	if err := s.locked(ctx, func(ctx context.Context) error { return s.ownKey(ctx, key) }); err != nil {
		return state.Item{}, err
	}
	return s.store.backend.GetActorKey(ctx, s.actorType, s.id, key)
}

// Claim claims the actor at once. Otherwise the first Get or Transact does.
func (s *State) Claim(ctx context.Context) error { return s.locked(ctx, s.own) }

// ownKey claims the actor, and the prefixes and the hash slot of a key, before that key is read.
func (s *State) ownKey(ctx context.Context, key string) error {
	if err := s.takePrefixes(ctx, key); err != nil {
		return err
	}
	if err := s.own(ctx); err != nil {
		return err
	}
	if s.read != nil && len(s.read) < maxRead {
		s.read[strings.Clone(key)] = true
	}
	slot, err := s.slotOf(key)
	if slot == nil {
		return err
	}
	return s.follow(slot, slot.own(ctx))
}

// Transact executes all operations or none. The error wraps ErrLost if another activation has claimed the actor.
// After an error the operations may have been executed, but never after a later Get or Transact has succeeded.
func (s *State) Transact(ctx context.Context, operations []state.Operation) error {
	return s.TransactIf(ctx, operations, func() error { return nil })
}

// TransactIf is Transact for a writer that may be outdated. If current returns nil, each Get and Transact that
// begins later comes after this transaction, however long that waits for the store. An error of current that wraps
// ErrLost rejects only the writer. After any other, the activation is lost, because it shares its memory with the writer.
func (s *State) TransactIf(ctx context.Context, operations []state.Operation, current func() error) error {
	if err := s.store.check(operations); err != nil || len(operations) == 0 {
		return err
	}
	return s.locked(ctx, func(ctx context.Context) error {
		for i := range operations {
			if err := s.takePrefixes(ctx, operations[i].Key); err != nil {
				return err
			}
		}
		if err := s.own(ctx); err != nil {
			return err
		}
		outdated := current()
		if errors.Is(outdated, ErrLost) {
			return outdated
		}
		if err := errors.Join(outdated, s.checkFresh(operations)); err != nil {
			s.phase = lost
			return fmt.Errorf("%w: %w", s.errLost(), err)
		}
		parts, err := s.bySlot(operations)
		switch {
		case err != nil:
			return err
		case len(parts) > 1:
			return s.commitJournal(ctx, operations, parts)
		case parts[0].slot != nil:
			return s.follow(parts[0].slot, parts[0].slot.Transact(ctx, operations))
		}
		return s.commit(ctx, "", operations)
	})
}

// commit executes operations in the slot of the owner key, and makes that key name the journal, or none.
func (s *State) commit(ctx context.Context, journal string, operations []state.Operation) error {
	// A transaction returns no ETag, so each one reads it.
	before, err := s.readOwn(ctx)
	if err != nil {
		return err
	}
	failure := s.write(ctx, before, journal, operations)
	if failure == nil {
		return nil
	}
	s.phase = unsettled
	after, err := s.readOwn(ctx)
	switch {
	case s.phase == lost:
		return err
	case err != nil || !s.wrote(after):
		return failure
	}
	s.phase = owning // only the response was lost
	return nil
}

// Release ends an activation whose deactivation the app has confirmed, and deletes its owner key. The key stays, without a
// token, if it lists other sidecars or names a journal. It also stays in a store whose ETags begin again after a delete,
// because the outdated ETag of a paused host could match there later.
func (s *State) Release(ctx context.Context) error {
	return s.locked(ctx, func(ctx context.Context) error {
		if s.unfinished {
			_ = s.own(ctx) // otherwise the next activation finishes it
		}
		s.phase = lost
		if s.writes == 0 {
			s.setOutstanding(false)
			return nil
		}
		if err := s.releaseSlots(ctx); err != nil {
			return err
		}
		store, err := s.store.backend.ActorStore()
		if err != nil {
			return err
		}
		o, err := s.readOwner(ctx)
		if err != nil || !s.has(o) {
			return err
		}
		if err := s.vacate(ctx, store, o); err != nil {
			return err
		}
		s.setOutstanding(false)
		return nil
	})
}

// vacate removes the activation and its replica from its owner key o.
func (s *State) vacate(ctx context.Context, store state.ActorStore, o owner) error {
	rest := owner{Former: slices.DeleteFunc(o.Former, s.self.sameApp), Journal: o.Journal}
	if len(rest.Former) > 0 || rest.Journal != "" || store.Unique == nil {
		return s.replace(ctx, o, rest, nil)
	}
	last := state.Operation{Type: remove, SaveRequest: state.SaveRequest{Key: OwnerKey, Condition: state.Condition{ETag: o.etag}}}
	return s.store.backend.TransactActorKeys(ctx, s.actorType, s.id, []state.Operation{last})
}

// locked calls f when no other claim or write runs. A permanent channel as the lock would take a quarter of an idle
// actor's memory.
func (s *State) locked(ctx context.Context, f func(context.Context) error) error {
	s.mu.Lock()
	for s.busy != nil {
		busy := s.busy
		s.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return ctx.Err()
		}
		s.mu.Lock()
	}
	s.busy = make(chan struct{})
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		close(s.busy)
		s.busy = nil
	}()
	return f(ctx)
}

// own returns nil when the activation has claimed the actor, and the keys have all transactions that are committed.
func (s *State) own(ctx context.Context) error {
	if err := s.settle(ctx); err != nil || !s.unfinished {
		return err
	}
	return s.replayJournal(ctx)
}

// settle returns nil when the activation has claimed the actor, and none of its writes is still in flight.
func (s *State) settle(ctx context.Context) error {
	switch s.phase {
	case owning:
		return nil
	case lost:
		return s.errLost()
	}
	s.setOutstanding(true) // before mayClaim, so that an Abandon either sees it or prevents the claim
	before, err := s.readForClaim(ctx)
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		if s.phase == unclaimed {
			// A failed attempt may be executed after a successor has come and gone. It must not give the actor back.
			s.claim = s.writes + 1
		}
		failure := s.write(ctx, before, string(before.Journal), nil)
		if failure == nil {
			s.claimed(ctx, before)
			return nil
		}
		// Not all drivers report a failed condition as such, so the owner key is read to find out.
		after, err := s.readForClaim(ctx)
		switch {
		case err != nil:
			return err
		case s.wrote(after):
			s.claimed(ctx, before)
			return nil
		case after.etag == before.etag || attempt == claimAttempts:
			return fmt.Errorf("claim the actor %s/%s: %w", s.actorType, s.id, failure)
		}
		before = after
	}
}

// claimed begins the ownership. before is the owner key that the claim has replaced.
func (s *State) claimed(ctx context.Context, before owner) {
	if s.phase == unclaimed {
		s.judge(before)
		s.store.setMarker(ctx)
	}
	s.phase = owning
	s.checked = nil
	s.unfinished = before.Journal != ""
}

// setOutstanding keeps the store's count of the activations that have not released their owner keys.
func (s *State) setOutstanding(is bool) {
	was := s.outstanding.Swap(is)
	switch {
	case is && !was:
		s.store.marker.outstanding.Add(1)
	case was && !is:
		s.store.marker.outstanding.Add(-1)
	}
}

// readForClaim reads the owner key, if the activation may replace what it finds.
func (s *State) readForClaim(ctx context.Context) (owner, error) {
	if s.phase == unsettled {
		return s.readOwn(ctx)
	}
	if s.checked != nil && s.writes == 0 { // if the key has changed since, the write fails, and the next attempt reads it
		return *s.checked, s.mayClaim()
	}
	o, err := s.readOwner(ctx)
	if err != nil {
		return o, err
	}
	// mayClaim is checked after the read: if no successor can exist yet, the key was not a successor's, and its ETag is
	// outdated as soon as one has claimed.
	return o, s.mayClaim()
}

// readOwn reads the owner key, which must have the activation's token.
func (s *State) readOwn(ctx context.Context) (owner, error) {
	o, err := s.readOwner(ctx)
	if err == nil && !s.has(o) {
		s.phase = lost
		return o, s.errLost()
	}
	return o, err
}

func (s *State) errLost() error {
	return fmt.Errorf("%w: %s/%s: repeat the call of the actor", ErrLost, s.actorType, s.id)
}
