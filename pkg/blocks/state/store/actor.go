package store

import (
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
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
