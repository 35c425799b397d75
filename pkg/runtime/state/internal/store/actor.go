package store

import (
	"context"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
)

// The store's own keys, such as its ID, belong to this actor, which does not exist.
const (
	IdentityType  = reservedactor.StoreType
	IdentityActor = "store"
)

// OfActor returns the store as an actor sees it, and the metadata of its requests.
func (s *Store) OfActor(actorType, id string) (*Store, map[string]string) {
	partition := s.AppID + Separator + actorType + Separator + id
	view := *s
	view.Prefix, view.Cipher, view.nested = partition+Separator, nil, true
	return &view, map[string]string{"partitionKey": partition}
}

// Probe reads one of the store's own keys, without decrypting it. It is not a call from the app, so it bypasses the
// store's policies, injected faults and metrics.
func (s *Store) Probe(ctx context.Context, key string) (Item, error) {
	view, partition := s.OfActor(IdentityType, IdentityActor)
	target := *s.Target
	target.Declared, target.Fault, target.Metrics = nil, nil, nil
	target.Timeout, target.IgnoresContext = 0, true
	view.Target = &target
	return view.Get(ctx, GetRequest{Key: key, Consistency: contrib.Strong, Metadata: partition})
}
