package state

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/stateerr"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/store"
)

const (
	// importKey is beside the ID of the actor store while an import is unfinished. The version is part of the key.
	importKey = "import-v1"
	// receiptKey is beside that ID too, and has the time at which the last import finished.
	receiptKey = "imported-v1"
	// importPoll is how often a sidecar that has found the mark reads it again.
	importPoll = time.Second
)

// ErrImporting is wrapped by the errors of an actor store that has only a part of an import.
var ErrImporting = errors.New("an import into the state store is not finished")

// BeginImport marks the actor store as incomplete.
func (b *Block) BeginImport(ctx context.Context) error { return b.stamp(ctx, importKey) }

// stampLayout begins with a word, so that no driver takes the value for JSON.
const stampLayout = "at:" + time.RFC3339

// stamp writes the time to one of the store's own keys.
func (b *Block) stamp(ctx context.Context, key string) error {
	actors, err := b.ActorStore()
	if err != nil {
		return err
	}
	write := SaveRequest{Key: key, Value: time.Now().UTC().AppendFormat(nil, stampLayout)}
	if actors.Expires {
		write.Metadata = map[string]string{"ttlInSeconds": "-1"}
	}
	return b.TransactActorKeys(ctx, store.IdentityType, store.IdentityActor, []Operation{{Type: "upsert", SaveRequest: write}})
}

// FinishImport removes the mark of BeginImport, if the store has it.
func (b *Block) FinishImport(ctx context.Context) error {
	if err := b.CheckImport(ctx); !errors.Is(err, ErrImporting) {
		return err
	}
	// On Redis Cluster, the two keys cannot share a transaction.
	if err := b.stamp(ctx, receiptKey); err != nil {
		return err
	}
	return b.TransactActorKeys(ctx, store.IdentityType, store.IdentityActor, []Operation{{Type: "delete", SaveRequest: SaveRequest{Key: importKey}}})
}

// ImportFinished returns the time of the last FinishImport. It is zero without one, or after another BeginImport.
func (b *Block) ImportFinished(ctx context.Context) (finished time.Time, _ error) {
	switch err := b.CheckImport(ctx); {
	case errors.Is(err, ErrImporting):
		return finished, nil
	case err != nil:
		return finished, err
	}
	item, err := b.GetActorKey(ctx, store.IdentityType, store.IdentityActor, receiptKey)
	finished, _ = time.Parse(stampLayout, string(item.Data)) // zero without the key
	return finished, err
}

// CheckImport reads the mark of BeginImport, and returns an error that wraps ErrImporting if the store has it.
func (b *Block) CheckImport(ctx context.Context) error {
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	item, err := open.Component.Probe(ctx, importKey)
	if len(item.Data) > 0 {
		return b.errImporting()
	}
	return err
}

func (b *Block) errImporting() error {
	return fmt.Errorf("%w: wait for \"dapr state import\" or, if it was interrupted, stop the app and run it again. "+
		"To go on with a part of the data instead, delete the key %s in the database",
		ErrImporting, strings.Join([]string{b.appID, store.IdentityType, store.IdentityActor, importKey}, store.Separator))
}

// RefuseDuringImport makes the block look for the mark of BeginImport whenever it opens an actor store. If the store has
// the mark, the block calls found, which must not block, and refuses all operations on the store until FollowActorStore
// sees that the mark is gone. Call it before the stores open.
func (b *Block) RefuseDuringImport(found func()) { b.importFound = &found }

// findImport is a part of opening a store, so that no request has to read the mark.
func (b *Block) findImport(ctx context.Context, s *storeComponent) error {
	hasDurableActors := s.ForActors && s.FitsActors() && !s.Volatile
	if b.importFound == nil || !hasDurableActors {
		return nil
	}
	item, err := s.Probe(ctx, importKey)
	if len(item.Data) > 0 {
		s.importing.Store(true)
		(*b.importFound)()
	}
	return err
}

// unlessImporting releases a store that it does not return.
func (b *Block) unlessImporting(open *component.Instance[*storeComponent]) (*component.Instance[*storeComponent], error) {
	if open.Component.importing.Load() {
		open.Release()
		return nil, stateerr.NotReady(open.Component.Name, b.errImporting())
	}
	return open, nil
}

// FollowActorStore calls run, in a goroutine of its own, for the actor store and for each one that replaces it. The
// context of run ends when its store closes. While awaitImport runs, the block watches for the end of an unfinished
// import; it returns at once without one. FollowActorStore returns when ctx has ended.
func (b *Block) FollowActorStore(ctx context.Context, run func(ctx context.Context, awaitImport func())) {
	b.stores.Follow(ctx, func(ctx context.Context, _ string, s *storeComponent) {
		if !s.ForActors || !s.FitsActors() {
			return
		}
		run(ctx, func() {
			for s.importing.Load() && backoff.Sleep(ctx, importPoll) {
				attempt, cancel := context.WithTimeout(ctx, 10*importPoll)
				item, err := s.Probe(attempt, importKey)
				cancel()
				s.importing.Store(err != nil || len(item.Data) > 0)
			}
		})
	})
}
