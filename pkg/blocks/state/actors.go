package state

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"

	contrib "github.com/dapr/components-contrib/state"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// The state of an actor has the keys APP||TYPE||ID||KEY and the partition key APP||TYPE||ID, as in Dapr. The
// store's keyPrefix and outbox do not apply to it, and it has an encryption of its own: see store.Sealer.

// ErrNoActorStore is wrapped by the error of an operation on the state of an actor, if no store can keep it.
var ErrNoActorStore = errors.New("there is no state store for actors")

// ActorStore describes the store that keeps the state of actors.
type ActorStore struct {
	Name string
	// MaxOperations is the limit of a transaction. There is none if it is below 1.
	MaxOperations int
	// Unique is nil if a key that was deleted may get an earlier ETag again.
	Unique driver.UniqueETagger
	// Index is nil if writes need not care about the index of ScanActors.
	Index driver.IndexKeeper
	// Expires is true if the component has a ttlInSeconds for the values that have none of their own.
	Expires bool
	// Scannable is true if the store supports ScanActors.
	Scannable bool

	appID string
	slots driver.SlotFinder    // may be nil
	etags driver.ETagPredictor // may be nil
	rule  driver.KeyChecker    // may be nil
}

// NextETag predicts the ETag that a conditional write with this etag and metadata gives to its key. It returns "" if
// the driver cannot predict it.
func (s ActorStore) NextETag(etag string, metadata map[string]string) string {
	if s.etags == nil {
		return ""
	}
	// The next ETag of a marked row comes from TransactActorKeys, but callers also check whether it can be predicted.
	return s.etags.NextETag(strings.TrimPrefix(etag, store.MarkedETag), metadata)
}

// Key returns the key in the database for a key of an actor.
func (s ActorStore) Key(actorType, id, key string) string {
	return s.appID + store.Separator + actorType + store.Separator + id + store.Separator + key
}

// CheckKey returns a *driver.KeyError if the database cannot take a key of an actor.
func (s ActorStore) CheckKey(actorType, id, key string) error {
	if s.rule == nil {
		return nil
	}
	if err := s.rule.CheckKey(s.Key(actorType, id, key)); err != nil {
		return &driver.KeyError{Rule: err.Error()}
	}
	return nil
}

// SlotSuffix returns the suffix that puts an actor's key into the same slot as its key other. It returns "" if no
// suffix is needed, or if none would work.
func (s ActorStore) SlotSuffix(actorType, id, key, other string) string {
	if s.slots == nil {
		return ""
	}
	return s.slots.SlotSuffix(s.Key(actorType, id, key), s.Key(actorType, id, other))
}

// ActorStore returns the store with the metadata actorStateStore. It fails if that is not open.
func (b *Block) ActorStore() (ActorStore, error) {
	open, err := b.openForActors()
	if err != nil {
		return ActorStore{}, err
	}
	defer open.Release()
	s := open.Component
	return ActorStore{
		Name: s.Name, MaxOperations: s.Can.MaxOperations, Unique: s.Can.UniqueETagger, Index: s.Can.IndexKeeper, Expires: s.Expires,
		Scannable: s.Can.Scanner != nil || s.Can.Lister != nil,
		appID:     b.appID, slots: s.Can.SlotFinder, etags: s.Can.ETagPredictor, rule: s.Can.KeyRule,
	}, nil
}

// GetActorKey reads a key of an actor, with strong consistency. It fails if the value cannot be decrypted.
func (b *Block) GetActorKey(ctx context.Context, actorType, id, key string) (_ Item, err error) {
	defer func() { b.actorCalls.note(err) }()
	open, err := b.openForActors()
	if err != nil {
		return Item{}, err
	}
	defer open.Release()
	s, partition := open.Component.OfActor(actorType, id)
	item, err := s.Get(ctx, GetRequest{Key: key, Consistency: contrib.Strong, Metadata: partition})
	if err != nil {
		return Item{}, err
	}
	s.Sealer.Open(actorType, s.Prefix, key, &item)
	if item.Err != "" {
		return Item{}, stateerr.About(s.Name, stateerr.CodeGet, apierror.New(stateerr.CodeGet, http.StatusInternalServerError, codes.Internal, "%s", item.Err))
	}
	return item, nil
}

// TransactActorKeys executes all operations on the keys of an actor, or none. It does not check who owns the
// actor: package actor/fenced does.
func (b *Block) TransactActorKeys(ctx context.Context, actorType, id string, operations []Operation) (err error) {
	defer func() { b.actorCalls.note(err) }()
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	s, partition := open.Component.OfActor(actorType, id)
	own := make([]Operation, len(operations))
	for i, o := range operations {
		b.spelling.Check(o.Metadata)
		if own[i] = o; len(o.Metadata) == 0 {
			own[i].Metadata = partition
			continue
		}
		own[i].Metadata = make(map[string]string, len(o.Metadata)+1)
		maps.Copy(own[i].Metadata, o.Metadata)
		maps.Copy(own[i].Metadata, partition)
	}
	return s.TransactSealed(ctx, actorType, own, partition)
}

// ListActorKeys lists the keys of an actor, as Keys does for those of the app.
func (b *Block) ListActorKeys(ctx context.Context, actorType, id string, r KeysRequest) (KeysPage, error) {
	open, err := b.openForActors()
	if err != nil {
		return KeysPage{}, err
	}
	defer open.Release()
	s, _ := open.Component.OfActor(actorType, id)
	return s.Keys(ctx, r)
}

// openForActors returns the store of actors. The caller must release it.
func (b *Block) openForActors() (*component.Instance[*storeComponent], error) {
	b.actorsMu.Lock()
	name := b.actorsStore
	b.actorsMu.Unlock()
	open, err := b.stores.Get(name)
	if missing, ok := errors.AsType[*component.MissingError](err); ok && missing.Reason != nil {
		return nil, stateerr.NotReady(name, missing.Reason)
	}
	if err == nil {
		s := open.Component
		if s.ForActors && s.FitsActors() {
			return b.unlessImporting(open)
		}
		open.Release()
		if s.ForActors {
			return nil, fmt.Errorf("%w: %s has no transactions with etags: set actorStateStore on one that has, such as SQLite, Redis or PostgreSQL", ErrNoActorStore, name)
		}
	}
	for _, ignored := range b.stores.Ignored() {
		if ignored.ForActors {
			return nil, fmt.Errorf("%w: %s", ErrNoActorStore, ignored)
		}
	}
	return nil, fmt.Errorf(`%w: add the metadata actorStateStore with the value "true" to one state store`, ErrNoActorStore)
}

// Reencrypted reports whether two ETags of a workflow's metadata show that the instance's encryption was turned on or
// off between them. "dapr state reencrypt" does that without changing the value that readers see.
func Reencrypted(before, after string) bool {
	return strings.HasPrefix(before, store.MarkedETag) != strings.HasPrefix(after, store.MarkedETag)
}

// unreadableRows returns a symptom if a row could not be opened recently. A reload of the store clears the symptom.
func (b *Block) unreadableRows(context.Context) []symptom.Symptom {
	open, err := b.openForActors()
	if err != nil {
		return nil
	}
	defer open.Release()
	return open.Component.Sealer.Symptoms()
}
