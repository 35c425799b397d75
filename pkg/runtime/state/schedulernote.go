package state

import (
	"cmp"
	"context"
)

// schedulerNote has the namespace in its name, because apps with one ID can share a table across namespaces.
func (b *Block) schedulerNote() string { return "scheduler-v1-" + cmp.Or(b.namespace, "default") }

// SchedulerNote returns the text of the last SetSchedulerNote, or "".
func (b *Block) SchedulerNote(ctx context.Context) (string, error) {
	open, err := b.openForActors()
	if err != nil {
		return "", err
	}
	defer open.Release()
	if open.Component.Volatile {
		return "", nil
	}
	item, err := open.Component.Probe(ctx, b.schedulerNote())
	return string(item.Data), err
}

// SetSchedulerNote notes in the actor store which scheduler the app uses. An in-memory store keeps no such note.
func (b *Block) SetSchedulerNote(ctx context.Context, text string) error {
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	if open.Component.Volatile {
		return nil
	}
	return open.Component.Unobserved().WriteNote(ctx, b.schedulerNote(), text)
}
