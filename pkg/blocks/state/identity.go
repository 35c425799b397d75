package state

import (
	"context"
	"crypto/rand"
	"strings"

	contrib "github.com/dapr/components-contrib/state"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
)

// The id of a store is a key of an actor that does not exist. The version of its format is part of the key.
const (
	identityKey    = "id-v1"
	identityLength = 8
)

// MemoryStoreID is the ID of all in-memory stores.
const MemoryStoreID = "memory"

// ActorStoreID returns an alphanumeric ID that distinguishes the app's actor store from its other ones, wherever
// the database is and however the component reaches it. The first call writes the ID into the store. All
// in-memory stores have the same ID. An error that a retry cannot fix has the gRPC code DataLoss.
func (b *Block) ActorStoreID(ctx context.Context) (string, error) { return b.actorStoreID(ctx, true) }

// FindActorStoreID is ActorStoreID without the write. It returns "" for a store that has no ID yet.
func (b *Block) FindActorStoreID(ctx context.Context) (string, error) {
	return b.actorStoreID(ctx, false)
}

func (b *Block) actorStoreID(ctx context.Context, create bool) (string, error) {
	open, err := b.openForActors()
	if err != nil {
		return "", err
	}
	volatile, expires := open.Component.Volatile, open.Component.Expires
	open.Release()
	if volatile {
		return MemoryStoreID, nil
	}
	// Of two callers that both found no ID, one would fail, and the store's metrics would show that.
	select {
	case b.identifying <- struct{}{}:
		defer func() { <-b.identifying }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	item, err := b.GetActorKey(ctx, store.IdentityType, store.IdentityActor, identityKey)
	if err != nil {
		return "", err
	}
	id := strings.TrimPrefix(string(store.NoteText(item.Data)), "id:")
	if len(item.Data) == 0 {
		if !create {
			return "", nil
		}
		id = strings.ToLower(rand.Text()[:identityLength])
		return id, b.createID(ctx, "id:"+id, expires)
	}
	if len(id) != identityLength || strings.Trim(id, "abcdefghijklmnopqrstuvwxyz234567") != "" {
		return "", status.Errorf(codes.DataLoss, "the key %s is damaged: delete it, and restart the sidecar", strings.Join([]string{b.appID, store.IdentityType, store.IdentityActor, identityKey}, store.Separator))
	}
	return id, nil
}

// createID fails if another replica has been faster.
func (b *Block) createID(ctx context.Context, text string, expires bool) error {
	create := func(value []byte, isJSON bool) error {
		write := SaveRequest{Key: identityKey, Value: value, JSON: isJSON, Condition: Condition{Concurrency: contrib.FirstWrite}}
		if expires {
			write.Metadata = map[string]string{"ttlInSeconds": "-1"}
		}
		return b.TransactActorKeys(ctx, store.IdentityType, store.IdentityActor, []Operation{{Type: "upsert", SaveRequest: write}})
	}
	err := create([]byte(text), false)
	if !store.MayNeedJSON(ctx, err) || create(store.NoteAsJSON(text), true) != nil {
		return err
	}
	return b.writeNote(ctx, identityKey, text) // This returns to the text if the first failure has passed.
}
