package state

import (
	"cmp"
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
)

// schedulerNote has the namespace in its name, because apps with one ID can share a table across namespaces.
func (b *Block) schedulerNote() string { return store.SchedulerNotes + cmp.Or(b.namespace, "default") }

// SchedulerNote returns the text of the last SetSchedulerNote, or "".
func (b *Block) SchedulerNote(ctx context.Context) (string, error) {
	return b.readNote(ctx, b.schedulerNote())
}

func (b *Block) readNote(ctx context.Context, name string) (string, error) {
	open, err := b.openForActors()
	if err != nil {
		return "", err
	}
	defer open.Release()
	if open.Component.Volatile {
		return "", nil
	}
	item, err := open.Component.Probe(ctx, name)
	return string(item.Data), err
}

// SetSchedulerNote notes in the actor store which scheduler the app uses. An in-memory store keeps no such note.
func (b *Block) SetSchedulerNote(ctx context.Context, text string) error {
	return b.writeNote(ctx, b.schedulerNote(), text)
}

// NoteNamespace notes in the actor store that the app uses it in this namespace, which the keys of actors do not show.
func (b *Block) NoteNamespace(ctx context.Context) error {
	name := store.NamespaceNotes + cmp.Or(b.namespace, "default")
	if text, err := b.readNote(ctx, name); err != nil || store.IsStamp([]byte(text)) {
		return err
	}
	return b.writeNote(ctx, name, time.Now().UTC().Format(store.StampLayout))
}

func (b *Block) writeNote(ctx context.Context, name, text string) error {
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	if open.Component.Volatile {
		return nil
	}
	return open.Component.Unobserved().WriteNote(ctx, name, text)
}
