package record

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dapr/durabletask-go/api/protos"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

const (
	// DefaultLimit is the size of a page of List, unless the query has one.
	DefaultLimit = 100
	// DefaultIDsLimit is the size of a page of IDs, unless the caller gives one. It is Dapr's.
	DefaultIDsLimit = 1024
	// MaxLimit limits a page of both. A larger number means this one.
	MaxLimit = 10_000

	// parallelReads is how many instances a list reads at once.
	parallelReads = 16
	// parallelPageReads applies to a page from the index. The details of each instance cost a round trip, for which a bulk
	// command waits before its first change.
	parallelPageReads = 64
)

// Query asks for a page of instances. The zero value gives the newest.
type Query struct {
	// Statuses has the statuses to list. Empty means all.
	Statuses []protos.OrchestrationStatus
	// Name is the workflow's name. Empty means all.
	Name string
	// Key selects the instances with this key, and IDPrefix those whose IDs begin with it. Empty means all.
	Key, IDPrefix string
	// CreatedAfter and CreatedBefore limit both Summary.Created and Summary.FirstCreated, and exclude the time itself.
	// A zero time is no limit.
	CreatedAfter, CreatedBefore time.Time
	// Details fills all fields of the summaries, at the cost of a read for each.
	Details bool
	// Reindex first compares all instances with the store's index, and repairs that.
	Reindex bool
	// Limit is the size of the page. Below 1 means DefaultLimit.
	Limit int
	// Token continues after the previous page, or is "". It stays valid when instances are created and purged.
	Token string
}

// Page has instances, newest first. Continuing as new does not move an instance, so the pages of a list have each
// instance exactly once that matches from the first page to the last. A page may be short and still have a Token.
type Page struct {
	Instances []Summary
	// Total is how many instances matched the filters, on all pages, when the store was read for this page. It includes
	// those that have continued as new since CreatedBefore.
	Total int
	// Counts divides Total by status. The caller must not change it.
	Counts map[protos.OrchestrationStatus]int
	// Token is for the next page. It is empty on the last page.
	Token string
}

// List returns the instances that match the query. With an index that is up to date, its cost depends on the page size,
// unless the query has an IDPrefix.
// It fails if the store cannot list keys. The error of a wrong token wraps ErrInvalid. An instance in a newer format is
// listed as STALLED, with its id and Damage.
func (s *Store) List(ctx context.Context, q Query) (page Page, err error) {
	var after *position
	if q.Token != "" {
		last, err := decodeToken(q.Token)
		if err != nil {
			return Page{}, err
		}
		after = &last
	}
	if q.Reindex {
		if err := s.reindex(ctx); err != nil {
			return Page{}, fmt.Errorf("list workflow instances: %w", err)
		}
	}
	limit := pageSize(q.Limit, DefaultLimit)
	if index := s.currentIndex(ctx); index != nil {
		page, err = s.listFromIndex(ctx, index, &q, after, limit)
	} else {
		page, err = s.listByScan(ctx, q, after, limit)
	}
	if err != nil {
		return Page{}, fmt.Errorf("list workflow instances: %w", err)
	}
	return page, nil
}

// listByScan reads the metadata of all instances of the app, and no history but those that Dapr wrote, once. From the
// third page on, it usually reads only the instances of the page: see cursor.
func (s *Store) listByScan(ctx context.Context, q Query, after *position, limit int) (Page, error) {
	c, ok := s.cursors.take(&q)
	if !ok || q.Reindex || c.more && len(c.ahead) < limit {
		var err error
		if c, err = s.find(ctx, &q, after, limit); err != nil {
			return Page{}, err
		}
	}
	listed := c.ahead[:min(limit, len(c.ahead))]
	ids := make([]string, len(listed))
	for i, at := range listed {
		ids[i] = at.id
	}
	summaries, err := s.describeAll(ctx, &q, ids, parallelReads)
	if err != nil {
		return Page{}, err
	}
	page := Page{Instances: summaries, Total: c.total, Counts: c.counts}
	if c.ahead = c.ahead[len(listed):]; len(c.ahead) > 0 || c.more {
		page.Token = listed[len(listed)-1].tokenOfScan(c.scan)
		q.Token = page.Token
		s.cursors.keep(&q, c)
	}
	page.Instances = slices.DeleteFunc(page.Instances, q.omits)
	return page, nil
}

// find scans for the instances that follow the query's token. Most callers want only the first page, so it looks
// further only for those that have asked for another.
func (s *Store) find(ctx context.Context, q *Query, after *position, limit int) (cursor, error) {
	sel := selection{query: q, limit: limit, seen: make(map[uint64]struct{}), seed: maphash.MakeSeed(), counts: make(map[protos.OrchestrationStatus]int)}
	if after != nil {
		sel.after, sel.limit = after, limit+s.cursors.maxAhead
	}
	if err := s.scan(ctx, q.Key != "", sel.offer); err != nil {
		return cursor{}, err
	}
	sel.trim()
	return cursor{scan: rand.Uint64(), total: len(sel.seen), counts: sel.counts, ahead: sel.best, more: sel.last != nil}, nil
}

// describeAll reads the instances that a scan or the index has found, with their metadata in bulk. The summary of one
// that is gone, or matches no more, is zero.
func (s *Store) describeAll(ctx context.Context, q *Query, ids []string, atOnce int) ([]Summary, error) {
	rows := make([]state.Item, 0, len(ids))
	for batch := range slices.Chunk(ids, readBatch) {
		items, err := s.backend.GetKeyOfActors(ctx, s.actorType, batch, metadataKey)
		if err != nil {
			return nil, err
		}
		rows = append(rows, items...)
	}
	summaries := make([]Summary, len(ids))
	err := eachAtOnce(ctx, len(ids), atOnce, func(ctx context.Context, i int) (err error) {
		summaries[i], err = s.describe(ctx, q, ids[i], rows[i])
		return err
	})
	return summaries, err
}

// describe completes an instance from its row of metadata. The error is ErrNotFound if it is gone, or matches no more.
func (s *Store) describe(ctx context.Context, q *Query, id string, row state.Item) (Summary, error) {
	m, err := s.listedMetadata(ctx, id, row)
	if err == nil && q.Key != "" {
		err = s.completeKey(ctx, id, &m)
	}
	switch {
	case err != nil:
		return Summary{}, err
	case !q.matches(id, &m):
		return Summary{}, ErrNotFound
	case m.newer:
		summary := m.summary(id)
		summary.Damage = &DamagedError{ID: id, Key: metadataKey, Cause: errNewer}
		return summary, nil
	case !q.Details:
		return m.summary(id), nil
	case m.run == 0:
		return s.summarize(ctx, id)
	}
	return s.details(ctx, id, &m)
}

// listedMetadata is listedFrom for a row of a bulk read. A single read confirms a row that is missing or unreadable,
// because some drivers give the rest of a bulk read as missing if it is interrupted.
func (s *Store) listedMetadata(ctx context.Context, id string, row state.Item) (_ metadata, err error) {
	if len(row.Data) == 0 || row.Err != "" {
		if row, err = s.backend.GetActorKey(ctx, s.actorType, id, metadataKey); err != nil {
			return metadata{}, err
		}
	}
	return s.listedFrom(ctx, id, row.Data)
}

// listedFrom is scan for the row of one instance. The error may be ErrNotFound.
func (s *Store) listedFrom(ctx context.Context, id string, row []byte) (metadata, error) {
	if len(row) == 0 {
		return metadata{}, ErrNotFound
	}
	m, err := decodeMetadata(row)
	switch {
	case errors.Is(err, errNewer):
		return newerMetadata, nil
	case err == nil && !m.exists():
		return m, ErrNotFound
	case err == nil && (!m.fromDapr || s.fromDapr.recall(id, row, &m)):
		return m, nil
	}
	err = s.completeFromDapr(ctx, id, &m)
	return m, err
}

// newerMetadata stands for a row in a newer format.
var newerMetadata = metadata{newer: true, status: protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED}

func pageSize(asked, otherwise int) int {
	if asked < 1 {
		return otherwise
	}
	return min(asked, MaxLimit)
}

// each calls read for the numbers below n, several at once. It ignores ErrNotFound.
func each(ctx context.Context, n int, read func(context.Context, int) error) error {
	return eachAtOnce(ctx, n, parallelReads, read)
}

func eachAtOnce(ctx context.Context, n, atOnce int, read func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for first := range min(n, atOnce) {
		group.Go(func() error {
			for i := first; i < n; i += atOnce {
				if err := read(ctx, i); err != nil && !errors.Is(err, ErrNotFound) {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// scan calls visit with the metadata and the summary of each instance, perhaps more than once. Without withKeys, the
// metadata may lack the key.
func (s *Store) scan(ctx context.Context, withKeys bool, visit func(id string, m *metadata)) error {
	type unknown struct{ id, row string }
	var (
		unknowns []unknown
		known    = make(map[string]remembered)
		m        metadata
	)
	remember := func(id, row string, m *metadata) {
		if len(known) < maxSummaries {
			known[strings.Clone(id)] = remembered{row: row, name: m.name, key: m.key, created: m.created, updated: m.updated, status: m.status}
		}
	}
	err := s.backend.ScanActors(ctx, s.actorType, metadataKey, func(id string, row []byte) {
		var err error
		switch m, err = decodeMetadata(row); {
		case errors.Is(err, errNewer):
			m = newerMetadata
			visit(id, &m)
		case err == nil && !m.exists():
		case err == nil && m.knowsKey:
			visit(id, &m)
		case err == nil && s.fromDapr.recall(id, row, &m):
			remember(id, string(row), &m)
			visit(id, &m)
		case err == nil && !m.fromDapr && !withKeys:
			visit(id, &m)
		default:
			unknowns = append(unknowns, unknown{id, string(row)})
		}
	})
	if err != nil {
		return err
	}
	// What was read is kept after an error too, so that a list that timed out gets further the next time.
	defer func() { s.fromDapr.replace(known) }()
	for batch := range slices.Chunk(unknowns, readBatch) {
		read := make([]metadata, len(batch))
		err := each(ctx, len(batch), func(ctx context.Context, i int) error {
			m, err := decodeMetadata([]byte(batch[i].row))
			if err != nil || m.fromDapr { // A damaged instance is loaded.
				err = s.completeFromDapr(ctx, batch[i].id, &m)
			} else {
				err = s.completeKey(ctx, batch[i].id, &m)
			}
			if err == nil {
				read[i] = m
			}
			return err
		})
		if err != nil {
			return err
		}
		for i, u := range batch {
			if m := &read[i]; m.generation > 0 || m.exists() {
				remember(u.id, u.row, m)
				visit(u.id, m)
			}
		}
	}
	return nil
}

// omits reports whether a page leaves out what describe has returned.
func (q *Query) omits(s Summary) bool {
	changedMeanwhile := s.ID == ""
	// A filter for old instances must not select one that is making progress, because it may be used to terminate them.
	continuedSince := !q.CreatedBefore.IsZero() && !s.Created.Before(q.CreatedBefore)
	return changedMeanwhile || continuedSince
}

// matches applies the filters to what the index has of an instance.
func (q *Query) matches(id string, m *metadata) bool {
	created := time.Unix(0, m.listTime())
	return (len(q.Statuses) == 0 || slices.Contains(q.Statuses, m.status)) &&
		(q.Name == "" || q.Name == m.name) &&
		(q.Key == "" || q.Key == m.key) && strings.HasPrefix(id, q.IDPrefix) &&
		(q.CreatedAfter.IsZero() || created.After(q.CreatedAfter)) &&
		(q.CreatedBefore.IsZero() || created.Before(q.CreatedBefore))
}

// IDs returns a page of the IDs of all instances, for ListInstanceIDs, and the token of the next page, which is empty
// after the last. The order is the store's: SQL databases have that of creation. Redis keeps to the limit only roughly
// and can name an ID twice. A limit below 1 means DefaultIDsLimit.
func (s *Store) IDs(ctx context.Context, limit int, token string) (ids []string, next string, err error) {
	for next = token; ; {
		page, err := s.backend.ListActors(ctx, s.actorType, metadataKey, pageSize(limit, DefaultIDsLimit), next)
		if err != nil {
			return nil, "", fmt.Errorf("list workflow instances: %w", err)
		}
		for _, item := range page.Items {
			if m, err := decodeMetadata(item.Data); (err != nil || m.exists()) && utf8.ValidString(item.Key) { // no message could carry it
				ids = append(ids, item.Key)
			}
		}
		if next = page.Token; len(ids) > 0 || next == "" {
			return ids, next, nil
		}
	}
}

// IDsWithPrefix is IDs for the instances whose ID begins with prefix. Unless that is empty, the order and the tokens are
// those of List: filtering the store's pages would take a round trip for each page without a match.
func (s *Store) IDsWithPrefix(ctx context.Context, prefix string, limit int, token string) (ids []string, next string, err error) {
	if prefix == "" {
		return s.IDs(ctx, limit, token)
	}
	q := Query{IDPrefix: prefix, Limit: pageSize(limit, DefaultIDsLimit), Token: token}
	for {
		page, err := s.List(ctx, q)
		if err != nil {
			return nil, "", err
		}
		for _, instance := range page.Instances {
			if utf8.ValidString(instance.ID) {
				ids = append(ids, instance.ID)
			}
		}
		q.Token = page.Token
		if len(ids) > 0 || q.Token == "" {
			return ids, q.Token, nil
		}
	}
}
