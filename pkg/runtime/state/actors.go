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

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

// The state of an actor has the keys APP||TYPE||ID||KEY and the partition key APP||TYPE||ID, as in Dapr. The
// store's keyPrefix and outbox do not apply to it, and it has an encryption of its own: see sealer.

// ErrNoActorStore is wrapped by the error of an operation on the state of an actor, if no store can keep it.
var ErrNoActorStore = errors.New("there is no state store for actors")

// UniqueETagger is a driver that never reuses an ETag for a key, even after a delete.
type UniqueETagger interface {
	// UniqueETags returns the metadata that a first-write needs for that, or nil. Each call may return other values.
	// Other conditional writes may have it too, and an ETagPredictor may need that.
	UniqueETags() map[string]string
}

// SlotFinder is a driver whose transactions may be limited to the keys of one slot.
type SlotFinder interface {
	// SlotSuffix returns the suffix that puts key into the same slot as other. It returns "" if no suffix is needed,
	// or if none would work.
	SlotSuffix(key, other string) string
}

// ETagPredictor is a driver that knows the ETag that a conditional write of bytes gives to its key.
type ETagPredictor interface {
	// NextETag returns that ETag, or "" if it cannot tell. etag and metadata are those of the write. The etag of a
	// first-write is "".
	NextETag(etag string, metadata map[string]string) string
}

// FencedWriter is a driver with a faster way for transactions that have a fence: see Operation.NewETag.
type FencedWriter interface {
	// MultiFenced blocks and fails as Multi does. It returns the new ETag of the first operation's key, or "" if that
	// operation is a delete. It is called concurrently.
	MultiFenced(ctx context.Context, operations []contrib.TransactionalStateOperation) (etag string, err error)
}

// ActorStore describes the store that keeps the state of actors.
type ActorStore struct {
	Name string
	// MaxOperations is the limit of a transaction. There is none if it is below 1.
	MaxOperations int
	// Unique is nil if a key that was deleted may get an earlier ETag again.
	Unique UniqueETagger
	// Index is nil if writes need not care about the index of ScanActors.
	Index IndexKeeper
	// Expires is true if the component has a ttlInSeconds for the values that have none of their own.
	Expires bool
	// Scannable is true if the store supports ScanActors.
	Scannable bool

	appID string
	slots SlotFinder      // may be nil
	etags ETagPredictor   // may be nil
	rule  keyrule.Checker // may be nil
}

// NextETag predicts the ETag that a conditional write with this etag and metadata gives to its key. It returns "" if
// the driver cannot predict it.
func (s ActorStore) NextETag(etag string, metadata map[string]string) string {
	if s.etags == nil {
		return ""
	}
	// The next ETag of a marked row comes from TransactActorKeys, but callers also check whether it can be predicted.
	return s.etags.NextETag(strings.TrimPrefix(etag, markedETag), metadata)
}

// Key returns the key in the database for a key of an actor.
func (s ActorStore) Key(actorType, id, key string) string {
	return s.appID + separator + actorType + separator + id + separator + key
}

// CheckKey returns a *keyrule.Error if the database cannot take a key of an actor.
func (s ActorStore) CheckKey(actorType, id, key string) error {
	if s.rule == nil {
		return nil
	}
	if err := s.rule.CheckKey(s.Key(actorType, id, key)); err != nil {
		return &keyrule.Error{Rule: err.Error()}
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
	unique, _ := s.driver.(UniqueETagger)
	slots, _ := s.driver.(SlotFinder)
	etags, _ := s.driver.(ETagPredictor)
	index, _ := s.driver.(IndexKeeper)
	_, scans := s.driver.(Scanner)
	return ActorStore{
		Name: s.name, MaxOperations: s.maxOperations, Unique: unique, Index: index, Expires: s.expires, Scannable: scans || s.lister != nil,
		appID: b.appID, slots: slots, etags: etags, rule: s.keyRule,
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
	s, partition := b.ofActor(open.Component, actorType, id)
	item, err := s.get(ctx, GetRequest{Key: key, Consistency: contrib.Strong, Metadata: partition})
	if err != nil {
		return Item{}, err
	}
	s.sealer.open(actorType, s.prefix, key, &item)
	if item.Err != "" {
		return Item{}, about(s.name, codeGet, apierror.New(codeGet, http.StatusInternalServerError, codes.Internal, "%s", item.Err))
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
	s, partition := b.ofActor(open.Component, actorType, id)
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
	return s.transactSealed(ctx, actorType, own, partition)
}

// ListActorKeys lists the keys of an actor, as Keys does for those of the app.
func (b *Block) ListActorKeys(ctx context.Context, actorType, id string, r KeysRequest) (KeysPage, error) {
	open, err := b.openForActors()
	if err != nil {
		return KeysPage{}, err
	}
	defer open.Release()
	s, _ := b.ofActor(open.Component, actorType, id)
	return s.keys(ctx, r)
}

// ofActor returns the store as an actor sees it, and the metadata of its requests.
func (b *Block) ofActor(s *store, actorType, id string) (*store, map[string]string) {
	partition := b.appID + separator + actorType + separator + id
	view := *s
	view.prefix, view.cipher, view.nested = partition+separator, nil, true
	return &view, map[string]string{"partitionKey": partition}
}

// openForActors returns the store of actors. The caller must release it.
func (b *Block) openForActors() (*component.Instance[*store], error) {
	b.actorsMu.Lock()
	name := b.actorsStore
	b.actorsMu.Unlock()
	open, err := b.stores.Get(name)
	if missing, ok := errors.AsType[*component.MissingError](err); ok && missing.Reason != nil {
		return nil, errNotReady(name, missing.Reason)
	}
	if err == nil {
		s := open.Component
		if s.forActors && s.fitsActors() {
			return b.unlessImporting(open)
		}
		open.Release()
		if s.forActors {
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
