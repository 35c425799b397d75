package inmemory

import (
	"cmp"
	"context"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
)

// write calls change with a collection, at once or through the queue. bytes is the memory that change holds.
func (s *store) write(ctx context.Context, name string, w retrieval.Write, bytes int64, change func(*collection) (vector.Written, error)) (vector.Written, error) {
	counted := func(c *collection) (vector.Written, error) {
		before := c.Bytes()
		written, err := change(c)
		s.grow(c.Bytes() - before)
		return written, err
	}
	if s.queue == nil {
		return with(s, &s.mu, name, counted)
	}
	target, err := with(s, s.mu.RLocker(), name, func(c *collection) (*collection, error) { return c, nil })
	if err != nil {
		return vector.Written{}, err
	}
	var written vector.Written
	done, err := s.queue.Write(ctx, w, bytes, func(context.Context) (refused int, err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if target.Collection != nil { // otherwise the write was accepted first, so it is deleted with the collection
			written, err = counted(target)
		}
		return len(written.Failed), err
	})
	if !done {
		return vector.Written{Queued: err == nil}, err
	}
	return written, err
}

func (s *store) Upsert(ctx context.Context, name string, records []vector.Record, w retrieval.Write) (vector.Written, error) {
	var bytes int64
	for _, r := range records {
		bytes += exact.Size(r)
	}
	return s.write(ctx, name, w, bytes, func(c *collection) (vector.Written, error) {
		valid, failed := c.Accept(records)
		var growth int64
		for _, r := range valid {
			growth += exact.Size(r)
			if old, ok := c.Get(r.ID); ok {
				growth -= exact.Size(old)
			}
		}
		if err := s.limit.Check(s.bytes + growth); err != nil {
			return vector.Written{}, err
		}
		for _, r := range valid {
			c.Put(r)
		}
		return vector.Written{Failed: failed}, nil
	})
}

// Delete does not count its IDs as memory, because a full store must accept it.
func (s *store) Delete(ctx context.Context, name string, ids []string, w retrieval.Write) (vector.Written, error) {
	return s.write(ctx, name, w, 0, func(c *collection) (vector.Written, error) {
		for _, id := range ids {
			c.Delete(id)
		}
		return vector.Written{}, nil
	})
}

// DeleteMatching examines one page of the records. A queued call examines all, because nobody may wait for its result.
func (s *store) DeleteMatching(ctx context.Context, name string, f *filter.Expr, w retrieval.Write) (vector.Written, error) {
	return s.write(ctx, name, w, 0, func(c *collection) (vector.Written, error) {
		for cursor := w.Resume; ; {
			records, next, err := c.fill(exact.PageForDelete(), cursor)
			for _, r := range records {
				if f.Match(r.Metadata) {
					c.Delete(r.ID)
				}
			}
			if next == "" || s.queue == nil {
				return vector.Written{More: next != "", Resume: next}, err
			}
			cursor = next
		}
	})
}

// List returns the records in the order in which their IDs were added.
func (s *store) List(_ context.Context, name, cursor string, limit int) (records []vector.Record, next string, err error) {
	next, err = with(s, s.mu.RLocker(), name, func(c *collection) (next string, err error) {
		records, next, err = c.fill(exact.PageForList(limit), cursor)
		return next, err
	})
	return records, next, err
}

// fill returns the records that follow a cursor and fit on a page, and the cursor of the next page.
func (c *collection) fill(p *exact.Page, cursor string) (records []vector.Record, next string, err error) {
	last, err := strconv.ParseUint(cmp.Or(cursor, "0"), 10, 64)
	if err != nil {
		return nil, "", retrieval.ErrCursor
	}
	for position, r := range c.After(last) {
		if !p.Add(exact.Size(r)) {
			break
		}
		records = append(records, r)
		last = position
	}
	return records, p.Next(strconv.FormatUint(last, 10)), nil
}

func (s *store) Get(_ context.Context, name string, ids []string, _ bool) ([]vector.Record, error) {
	return with(s, s.mu.RLocker(), name, func(c *collection) (found []vector.Record, _ error) {
		for _, id := range ids {
			if r, ok := c.Get(id); ok {
				found = append(found, r)
			}
		}
		return found, nil
	})
}

func (s *store) Query(ctx context.Context, name string, queries []vector.Query) ([]vector.Result, error) {
	search, err := with(s, s.mu.RLocker(), name, func(c *collection) (*exact.Search, error) { return c.Prepare(queries), nil })
	if err != nil {
		return nil, err
	}
	return search.Run(ctx)
}
