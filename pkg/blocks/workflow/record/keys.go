package record

import (
	"context"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// The key of an instance is in its start event. The metadata and the lists by key have copies, but a record from before
// keys lacks the first, and the second may be out of date for it.

// completeKey reads the key of an instance whose metadata does not say whether it has one. The error may be ErrNotFound.
func (s *Store) completeKey(ctx context.Context, id string, m *metadata) error {
	if m.knowsKey || m.newer {
		return nil
	}
	summary, err := s.details(ctx, id, m)
	m.key, m.knowsKey = summary.Key, err == nil
	return err
}

// prefixBatch is how many entries readByPrefix reads at once.
const prefixBatch = 5000

// readByPrefix counts the entries of a range whose IDs have a prefix, and returns the first of them from a position on. No
// list is sorted by ID, so it reads the whole range.
func readByPrefix(ctx context.Context, index instanceindex.Index, r instanceindex.Range, prefix string, from instanceindex.Position, limit int) (
	first []instanceindex.Hit, counts map[int32]int, _ error,
) {
	counts = make(map[int32]int)
	for {
		hits, err := index.Read(ctx, r, prefixBatch)
		for _, hit := range hits {
			if !strings.HasPrefix(hit.ID, prefix) {
				continue
			}
			counts[hit.Status]++
			if len(first) < limit && hit.Compare(from) >= 0 {
				first = append(first, hit)
			}
		}
		if err != nil || len(hits) < prefixBatch {
			return first, counts, err
		}
		r.From = hits[len(hits)-1].Next()
	}
}
