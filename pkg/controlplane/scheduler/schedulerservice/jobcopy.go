package schedulerservice

import (
	"bytes"
	"context"
	"fmt"
	"hash/maphash"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
)

// contents are the keys of a store's jobs, and its notes.
type contents struct {
	keys  []string
	notes map[string]string
}

func list(ctx context.Context, s MoveStore) (c contents, err error) {
	if c.notes, err = s.Notes(ctx, ""); err != nil {
		return c, err
	}
	err = s.Load(ctx, func(key, _ []byte) error {
		c.keys = append(c.keys, string(key))
		return nil
	})
	return c, err
}

// deleteFrom deletes everything but the mark.
func (c contents) deleteFrom(ctx context.Context, s MoveStore) error {
	for key := range c.notes {
		if key == markNote {
			continue
		}
		if err := s.DeleteNotes(ctx, key); err != nil {
			return err
		}
	}
	b := batch{store: s}
	for _, key := range c.keys {
		if err := b.add(ctx, scheduler.Change{Key: key}); err != nil {
			return err
		}
	}
	return b.flush(ctx)
}

// copyNotes also copies the note that identifies the data, so sidecars do not take the move for a loss.
func copyNotes(ctx context.Context, source, target MoveStore) error {
	notes, err := source.Notes(ctx, "")
	if err != nil {
		return err
	}
	delete(notes, markNote)
	for key, value := range notes {
		if err := target.SetNote(ctx, key, value); err != nil {
			return err
		}
	}
	return nil
}

// copyJobs fills an empty target, reads it back, and returns the number of jobs.
func copyJobs(ctx context.Context, source, target MoveStore) (int, error) {
	sent := checksum{seed: maphash.MakeSeed()}
	stored := sent
	b := batch{store: target}
	err := source.Load(ctx, func(key, value []byte) error {
		sent.add(key, value)
		return b.add(ctx, scheduler.Change{Key: string(key), Value: bytes.Clone(value)})
	})
	if err != nil {
		return 0, err
	}
	if err := b.flush(ctx); err != nil {
		return 0, err
	}
	err = target.Load(ctx, func(key, value []byte) error {
		stored.add(key, value)
		return nil
	})
	if err == nil && stored != sent {
		err = fmt.Errorf("the copy differs from the original: it has %d of %d jobs", stored.jobs, sent.jobs)
	}
	return sent.jobs, err
}

// A checksum does not depend on the order of the jobs.
type checksum struct {
	seed maphash.Seed
	jobs int
	sum  uint64
}

func (c *checksum) add(key, value []byte) {
	c.jobs++
	c.sum += maphash.Comparable(c.seed, [2]string{string(key), string(value)})
}

// A batch collects changes up to the limits of MoveStore.Apply.
type batch struct {
	store   MoveStore
	changes []scheduler.Change
	size    int
}

func (b *batch) add(ctx context.Context, c scheduler.Change) error {
	size := len(c.Key) + len(c.Value)
	if len(b.changes) == scheduler.MaxBatchChanges || b.size+size > scheduler.MaxBatchSize {
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	b.changes = append(b.changes, c)
	b.size += size
	return nil
}

func (b *batch) flush(ctx context.Context) error {
	if len(b.changes) == 0 {
		return nil
	}
	err := b.store.Apply(ctx, b.changes)
	b.changes, b.size = b.changes[:0], 0
	return err
}
