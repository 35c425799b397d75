package sqlsearch

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
)

// droppedAtOnce is the number of documents up to which an index is deleted in one transaction.
const droppedAtOnce = 2000

// deletedMark begins the name of an index that is deleted, but still has documents. It is too long for an app's name.
var deletedMark = strings.Repeat("deleted ", 33)

func isDeleted(index string) bool { return strings.HasPrefix(index, deletedMark) }

// ListIndexes implements search.Driver. It also resumes the deletions that a sidecar has left.
func (s *Store) ListIndexes(ctx context.Context) ([]string, error) {
	names, err := s.db.Names(ctx)
	for _, name := range names {
		if isDeleted(name) {
			s.maintain(ctx, name)
		}
	}
	return slices.DeleteFunc(names, isDeleted), err
}

// DeleteIndex implements search.Driver. It only renames a large index, and empties that in the background.
func (s *Store) DeleteIndex(ctx context.Context, index string) error {
	var large bool
	name := deletedMark + rand.Text()
	err := s.db.Write(ctx, index, func(t Tables) error {
		count, err := t.Count(ctx, Selection{Limit: droppedAtOnce + 1})
		if err != nil {
			return err
		}
		if large = count > droppedAtOnce && !t.Info().LegacyOnly; large {
			return t.Rename(ctx, name)
		}
		return t.Drop(ctx)
	})
	if err == nil && large {
		s.maintain(ctx, name)
	}
	return err
}

// purge deletes some rows of a deleted index, and at last the index itself. It reads no pages, which may be damaged.
func (s *Store) purge(ctx context.Context, index string) (done bool, err error) {
	err = s.db.Write(ctx, index, func(t Tables) error {
		documents, _, err := list(ctx, t, "", budget{documents: droppedAtOnce, bytes: 4 * step.bytes})
		if err != nil {
			return err
		}
		ids := []string{}
		for _, d := range documents {
			ids = append(ids, d.ID)
		}
		if err := t.Delete(ctx, ids, nil); err != nil {
			return err
		}
		found := false
		if !t.Info().LegacyOnly {
			if found, err = t.Shed(ctx, droppedAtOnce); err != nil {
				return err
			}
		}
		if done = len(ids) == 0 && !found; done {
			return t.Drop(ctx)
		}
		return nil
	})
	return done, err
}
