// Package fenced keeps the state of actors, and lets only one activation of an actor write it.
//
// Placement cannot ensure that alone, because a host can be paused or cut off without knowing it. So the store
// decides. Before its first read or write, an activation writes a random fencing token into the actor's owner key.
// Each of its transactions rewrites that key, on the condition of the ETag that the key had with this token.
// After another activation has claimed the key, the store refuses these transactions.
//
// An activation never claims a second time. So between its first read and its last write nobody else has
// written, and the app may keep the state in memory. This does not depend on clocks or on placement.
package fenced

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// OwnerKey is the key, beside those of an actor's state, that says which activation may write.
const OwnerKey = "__dapr_owner"

var (
	// ErrLost means that the activation may not read or write any more. The actor must be deactivated, because
	// what the app remembers of it may be outdated.
	ErrLost = errors.New("this sidecar has lost the actor to another activation")
	// ErrInvalid is wrapped by the error of a request that can never succeed.
	ErrInvalid = errors.New("invalid request for the state of an actor")
)

// Backend is the store without the fence. *state.Block implements it. Its methods are called from many
// goroutines and may block. A write that has returned an error may have been executed, or may be later.
type Backend interface {
	ActorStore() (state.ActorStore, error)
	GetActorKey(ctx context.Context, actorType, id, key string) (state.Item, error)
	TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error
	ListActorKeys(ctx context.Context, actorType, id string, r state.KeysRequest) (state.KeysPage, error)
}

var _ Backend = (*state.Block)(nil)

// Store gives access to the state of all actors of the app. Without a store for actors, errors wrap
// state.ErrNoActorStore. It is safe for concurrent use.
type Store struct {
	backend Backend
	// self is the identity of new activations. State.Abandon and AppEnded replace it.
	self   atomic.Pointer[sidecar]
	marker marker
}

// New returns a Store for actors that end with this process.
func New(b Backend) *Store {
	s := &Store{backend: b}
	s.self.Store(new(sidecar))
	return s
}

// NewFor returns a Store for the actors of an app that can outlive its sidecar. The app's next sidecar finds the instances
// that have missed the writes of another host: see State.Check. replica is a text that all sidecars of this app process
// have, and those of no other replica. If it is empty, the address counts.
func NewFor(b Backend, address, replica string) *Store {
	self := sidecar{Address: address, Run: newRun()}
	if replica != "" {
		self.Replica = shortHash(replica)
	}
	s := &Store{backend: b}
	s.self.Store(&self)
	return s
}

// Get reads a key without an activation. The value may be outdated at once. If the key has no value, the item's
// Data is empty.
func (s *Store) Get(ctx context.Context, actorType, id, key string) (state.Item, error) {
	if err := checkKey(key); err != nil {
		return state.Item{}, err
	}
	if err := s.checkPrefixes(ctx, actorType, id, key); err != nil {
		return state.Item{}, err
	}
	if item, found, err := s.fromJournal(ctx, actorType, id, key); found || err != nil {
		return item, err
	}
	return s.backend.GetActorKey(ctx, actorType, id, key)
}

// Keys lists the keys of an actor, without the sidecar's own. It fails if the store cannot list keys.
func (s *Store) Keys(ctx context.Context, actorType, id string, r state.KeysRequest) (state.KeysPage, error) {
	page, err := s.backend.ListActorKeys(ctx, actorType, id, r)
	page.Keys = slices.DeleteFunc(page.Keys, func(key string) bool {
		return reserved(key) || errors.Is(s.checkPrefixes(ctx, actorType, id, key), errShared) // Get reports other errors
	})
	return page, err
}

// reserved reports whether a key may be an owner key, a journal or a prefixKey in the database. Some databases ignore
// the case of letters and trailing spaces, and the key "|K" of the actor "a" is the key "K" of the actor "a|".
func reserved(key string) bool {
	key = strings.TrimRight(key, " ")
	owner, _, _ := strings.Cut(key, "{") // see slotOf
	return strings.EqualFold(strings.TrimRight(strings.TrimLeft(owner, "|"), " "), OwnerKey) ||
		strings.HasPrefix(strings.TrimLeft(key, "|"), journalKey+"{") ||
		strings.EqualFold(key[strings.LastIndexByte(key, '|')+1:], prefixKey)
}

func checkKey(key string) error {
	switch {
	case key == "":
		return fmt.Errorf("%w: a key is empty", ErrInvalid)
	case reserved(key):
		return fmt.Errorf("%w: the key %q is the sidecar's: choose another name", ErrInvalid, key)
	}
	return nil
}

// check returns an error if the store can never execute the operations together with that for the owner key.
func (s *Store) check(operations []state.Operation) error {
	store, err := s.backend.ActorStore()
	if err != nil {
		return err
	}
	if limit := store.MaxOperations - 1; store.MaxOperations > 0 && len(operations) > limit {
		return fmt.Errorf("%w: the transaction has %d operations, and the state store %s takes %d of an actor: save fewer keys at a time",
			ErrInvalid, len(operations), store.Name, limit)
	}
	for i := range operations {
		o := &operations[i]
		if o.Type != upsert && o.Type != remove {
			return fmt.Errorf("%w: operation %q is not one of upsert, delete", ErrInvalid, o.Type)
		}
		if err := checkKey(o.Key); err != nil {
			return err
		}
	}
	return nil
}

// The types of operations.
const upsert, remove = "upsert", "delete"
