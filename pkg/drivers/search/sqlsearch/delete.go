package sqlsearch

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/inverted"
)

// examinedAtOnce limits the documents that one call of DeleteMatching examines.
const examinedAtOnce = 1000

// Delete implements search.Driver.
func (s *Store) Delete(ctx context.Context, index string, ids []string, _ retrieval.Write) (search.Written, error) {
	return search.Written{}, s.write(ctx, index, len(ids), 0, func(t Tables) error { return t.Delete(ctx, ids, nil) })
}

// DeleteMatching implements search.Driver.
func (s *Store) DeleteMatching(ctx context.Context, index string, f *filter.Expr, w retrieval.Write) (written search.Written, err error) {
	err = s.write(ctx, index, examinedAtOnce, 0, func(t Tables) error {
		slots, more, err := candidates(ctx, t, f)
		if err != nil {
			return err
		}
		var ids []string
		examined, cursor := 0, w.Resume
		err = t.Examine(ctx, Selection{Slots: slots, Filter: f, Limit: examinedAtOnce}, w.Resume, func(row Row) error {
			var id string
			var passes bool
			examined++
			err := row.Scan(&id, &cursor, &passes)
			if passes {
				ids = append(ids, id)
			}
			return err
		})
		written = search.Written{More: more, Resume: w.Resume}
		if slots == nil {
			written = search.Written{More: examined == examinedAtOnce, Resume: cursor}
		}
		if err != nil || len(ids) == 0 {
			return err
		}
		return t.Delete(ctx, ids, f)
	})
	return written, err
}

// candidates returns the slots to examine for a filter, and whether others remain. They are nil if the inverted index
// does not help, so that all documents must be examined in turn.
func candidates(ctx context.Context, t Tables, f *filter.Expr) (slots []int64, more bool, _ error) {
	ix, current, err := open(ctx, t)
	if err != nil || !current {
		return nil, false, err
	}
	matches, err := ix.Search(ctx, inverted.Query{Filter: f})
	if err != nil {
		return nil, false, err
	}
	more = matches.Len() > examinedAtOnce
	if more && !matches.Filtered { // those that stay would be examined again and again
		return nil, false, nil
	}
	slots, _, err = matches.Best(ctx, examinedAtOnce)
	return slots, more, err
}
