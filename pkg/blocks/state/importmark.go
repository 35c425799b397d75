package state

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// receiptKey is beside the ID of the actor store, and has the time at which the last import finished.
	receiptKey = "imported-v1"
	// importPoll is how often a sidecar that has found the mark reads it again.
	importPoll = time.Second
	// longestMarkPause limits the backoff between reads of a mark that cannot be read.
	longestMarkPause = time.Minute
	// markTimeout is how long the opening of a store without actors waits for its mark.
	markTimeout = 2 * time.Second
)

// ErrImporting is wrapped by the errors of a store that has only a part of an import.
var ErrImporting = errors.New("an import into the state store is not finished")

var errMarkOverdue = errors.New("the store responds too slowly to show whether an import into it is unfinished, and the sidecar keeps asking: check its server")

// BeginImport marks the actor store as incomplete.
func (b *Block) BeginImport(ctx context.Context) error { return b.stamp(ctx, store.ImportNote) }

// stamp writes the time to one of the store's own keys.
func (b *Block) stamp(ctx context.Context, key string) error {
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	return open.Component.WriteNote(ctx, key, time.Now().UTC().Format(store.StampLayout))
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
	return b.TransactActorKeys(ctx, store.IdentityType, store.IdentityActor, []Operation{{Type: "delete", SaveRequest: SaveRequest{Key: store.ImportNote}}})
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
	finished, _ = time.Parse(store.StampLayout, string(store.NoteText(item.Data))) // zero without the key
	return finished, err
}

// CheckImport reads the mark of BeginImport, and returns an error that wraps ErrImporting if the store has it.
func (b *Block) CheckImport(ctx context.Context) error {
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	item, err := open.Component.Probe(ctx, store.ImportNote)
	if len(item.Data) > 0 {
		return open.Component.errImporting()
	}
	return err
}

func (s *storeComponent) errImporting() error {
	return fmt.Errorf("%w: wait for \"dapr state import\" or, if it was interrupted, stop the app and run it again. "+
		"To go on with a part of the data instead, delete the key %s in the database",
		ErrImporting, s.NoteRow(store.ImportNote).Key)
}

// RefuseDuringImport makes the block look for the mark of an import whenever it opens a store. The block refuses all
// operations on a marked store until FollowActorStore sees that the mark is gone. For the actor store, it also calls
// found, which must not block. Call RefuseDuringImport before the stores open.
func (b *Block) RefuseDuringImport(found func()) { b.importFound = &found }

// findImport is a part of opening a store, so that no request has to read the mark.
func (b *Block) findImport(ctx context.Context, s *storeComponent) error {
	if b.importFound == nil || s.Volatile {
		return nil
	}
	if s.ForActors && s.FitsActors() {
		err := s.readMark(ctx)
		if s.importing.Load() {
			(*b.importFound)()
		}
		return err
	}
	// The database's user may have access only to the app's values, so this store opens even if the read fails.
	// awaitMark then repeats the read. After a timeout, the store refuses requests meanwhile, because an import may be
	// what slows it down.
	s.markUnread.Store(true)
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	if err := s.readMark(ctx); err != nil {
		b.log.Warn("cannot check whether an import into the state store is unfinished; trying again", "component", s.Name, "error", err)
	}
	return nil
}

// readMark updates importing, unless the read fails.
func (s *storeComponent) readMark(ctx context.Context) error {
	item, err := s.Probe(ctx, store.ImportNote)
	if err == nil {
		s.importing.Store(store.IsStamp(item.Data))
		s.markUnread.Store(false)
	}
	s.markOverdue.Store(s.markUnread.Load() && ctx.Err() != nil)
	return err
}

// awaitImport returns when the store has no mark, or when ctx ends.
func (s *storeComponent) awaitImport(ctx context.Context) {
	for s.importing.Load() && backoff.Sleep(ctx, importPoll) {
		s.rereadMark(ctx)
	}
}

// awaitMark returns when a read of the mark has succeeded, or when ctx ends.
func (s *storeComponent) awaitMark(ctx context.Context) {
	delays := backoff.Doubling{First: importPoll / 10, Longest: longestMarkPause}
	for s.markUnread.Load() && delays.Wait(ctx) == nil {
		s.rereadMark(ctx)
		if s.markOverdue.Load() { // The store refuses requests during the pause.
			delays.Reset()
		}
	}
}

func (s *storeComponent) rereadMark(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*importPoll)
	defer cancel()
	_ = s.readMark(ctx) // the caller's next round tries again
}

// unfinishedImports returns a symptom for each marked store without actors. The caller of FollowActorStore reports the other.
func (b *Block) unfinishedImports(context.Context) (found []symptom.Symptom) {
	for _, name := range b.stores.Names() {
		open, err := b.stores.Get(name)
		if err != nil {
			continue
		}
		s := open.Component
		if hasActors := s.ForActors && s.FitsActors(); s.importing.Load() && !hasActors {
			found = append(found, symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Importing, Name: name}, Error: name + ": " + s.errImporting().Error()})
		}
		open.Release()
	}
	return found
}

// unlessImporting releases a store that it does not return.
func (b *Block) unlessImporting(open *component.Instance[*storeComponent]) (*component.Instance[*storeComponent], error) {
	var why error
	switch s := open.Component; {
	case s.markOverdue.Load():
		why = errMarkOverdue
	case s.importing.Load():
		why = s.errImporting()
	default:
		return open, nil
	}
	open.Release()
	return nil, stateerr.NotReady(open.Component.Name, why)
}

// FollowActorStore calls run, in a goroutine of its own, for the actor store and for each one that replaces it. The
// context of run ends when its store closes. While awaitImport runs, the block watches for the end of an unfinished
// import; it returns at once without one. FollowActorStore watches the other stores itself, and returns when ctx has ended.
func (b *Block) FollowActorStore(ctx context.Context, run func(ctx context.Context, awaitImport func())) {
	b.stores.Follow(ctx, func(ctx context.Context, _ string, s *storeComponent) {
		if s.ForActors && s.FitsActors() {
			run(ctx, func() { s.awaitImport(ctx) })
			return
		}
		s.awaitMark(ctx)
		if s.importing.Load() {
			b.log.Warn("the state store refuses requests, because "+s.errImporting().Error(), "component", s.Name)
		}
		s.awaitImport(ctx)
	})
}
