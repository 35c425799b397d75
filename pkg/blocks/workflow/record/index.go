package record

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// indexBackend is a Backend whose store may have an index.
type indexBackend interface {
	InstanceIndex(ctx context.Context, actorType string) (instanceindex.Index, error)
}

var _ indexBackend = (*state.Block)(nil)

// index returns nil if the store has none.
func (s *Store) index(ctx context.Context) (instanceindex.Index, error) {
	b, ok := s.backend.(indexBackend)
	if !ok {
		return nil, nil
	}
	index, err := b.InstanceIndex(ctx, s.actorType)
	if verifier, ok := index.(instanceindex.Verifier); ok {
		return verifiedIndex{verifier, s}, err
	}
	return index, err
}

// Indexed reports whether the store has an index, so that Agenda.Walk and Expiring are cheap. The first call for a store
// blocks while it creates the index. It returns false as long as the store has not responded to that call.
func (s *Store) Indexed() bool {
	index, _ := s.index(context.Background())
	return index != nil
}

// signed reports whether the writer of a metadata row has kept the index.
func signed(row []byte) bool { return bytes.HasPrefix(row, []byte(instanceindex.Signature)) }

// unlisted is the status in the entry of an instance that has metadata and no events, as during a long purge.
const unlisted = -1

// orderOf puts the newest instance first.
func orderOf(created int64) int64 { return ^created }

func (m *metadata) entry() instanceindex.Entry {
	if !m.exists() {
		return instanceindex.Entry{Status: unlisted, Expires: m.expires}
	}
	return m.listedEntry()
}

// listedEntry is entry for an instance that lists show. A damaged one may seem to have no events.
func (m *metadata) listedEntry() instanceindex.Entry {
	return instanceindex.Entry{
		Name: instanceindex.Hash(m.name), Key: instanceindex.KeyHash(m.key), Status: int32(m.status), Order: orderOf(m.listTime()), Working: m.working, Expires: m.due(),
	}
}

// nanoseconds is t.UnixNano for any year.
func nanoseconds(t time.Time) int64 { return int64(t.Sub(time.Unix(0, 0))) }

// indexRange returns the part of the index that matches the filters of a query. ok is false if nothing can match.
func (q *Query) indexRange() (r instanceindex.Range, ok bool) {
	r = instanceindex.Range{From: instanceindex.Position{Order: math.MinInt64}, To: math.MaxInt64, Key: instanceindex.KeyHash(q.Key)}
	for status := range protos.OrchestrationStatus_name {
		if len(q.Statuses) == 0 || slices.Contains(q.Statuses, protos.OrchestrationStatus(status)) {
			r.Statuses = append(r.Statuses, status)
		}
	}
	if q.Name != "" {
		r.Name = new(instanceindex.Hash(q.Name))
	}
	if !q.CreatedBefore.IsZero() {
		before := nanoseconds(q.CreatedBefore)
		if before == math.MinInt64 {
			return r, false
		}
		r.From.Order = orderOf(before - 1)
	}
	if !q.CreatedAfter.IsZero() {
		after := nanoseconds(q.CreatedAfter)
		if after == math.MaxInt64 {
			return r, false
		}
		r.To = orderOf(after + 1)
	}
	return r, len(r.Statuses) > 0 && r.From.Order <= r.To
}

// allEntries returns the range that has each entry.
func allEntries() instanceindex.Range {
	r, _ := new(Query).indexRange()
	r.Statuses = append(r.Statuses, unlisted)
	return r
}

// unfinishedEntries returns the range of the instances that have not ended.
func unfinishedEntries() instanceindex.Range {
	r, _ := (&Query{Statuses: []protos.OrchestrationStatus{
		protos.OrchestrationStatus_ORCHESTRATION_STATUS_PENDING, protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING,
		protos.OrchestrationStatus_ORCHESTRATION_STATUS_SUSPENDED, protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED,
	}}).indexRange()
	return r
}

// listFromIndex is List with an index that is up to date.
func (s *Store) listFromIndex(ctx context.Context, index instanceindex.Index, q *Query, after *position, limit int) (Page, error) {
	page := Page{Instances: []Summary{}, Counts: make(map[protos.OrchestrationStatus]int)}
	all, ok := q.indexRange()
	if !ok {
		return page, nil
	}
	rest := all
	if after != nil {
		if next := (instanceindex.Position{Order: orderOf(after.created), ID: after.id}).Next(); next.Compare(rest.From) > 0 {
			rest.From = next
		}
	}
	var (
		hits   []instanceindex.Hit
		counts map[int32]int
		err    error
	)
	if q.IDPrefix == "" {
		hits, err = index.Read(ctx, rest, limit+1)
	} else {
		hits, counts, err = readByPrefix(ctx, index, all, q.IDPrefix, rest.From, limit+1)
	}
	if err != nil {
		return Page{}, err
	}
	if len(hits) > limit {
		hits = hits[:limit]
		page.Token = position{orderOf(hits[limit-1].Order), hits[limit-1].ID}.token()
	}
	if page.Instances, err = s.describeAll(ctx, q, idsOf(hits), parallelPageReads); err != nil {
		return Page{}, err
	}
	s.correct(ctx, index, hits, func(i int) bool {
		found := &page.Instances[i]
		moved := !cmp.Or(found.FirstCreated, found.Created).Equal(toTime(orderOf(hits[i].Order)))
		return found.ID == "" || int32(found.Status) != hits[i].Status || moved
	})
	page.Instances = slices.DeleteFunc(page.Instances, q.omits)

	if counts == nil {
		counts, err = index.Count(ctx, all)
	}
	for status, n := range counts {
		page.Counts[protos.OrchestrationStatus(status)] = n
		page.Total += n
	}
	return page, err
}

// correct repairs the entries that their instances have not confirmed. Most have only changed since they were read.
// If it fails, the next reader tries again.
func (s *Store) correct(ctx context.Context, index instanceindex.Index, hits []instanceindex.Hit, wrong func(i int) bool) {
	var ids []string
	for i, hit := range hits {
		if wrong(i) {
			ids = append(ids, hit.ID)
		}
	}
	if len(ids) > 0 && index.Mark(ctx, ids) == nil {
		_, _ = s.catchUp(ctx, index, 1)
	}
}

// readEntry returns the entry that an instance should have, and the row of its metadata. The entry is nil if there is
// no such row.
func (s *Store) readEntry(ctx context.Context, id string) (_ *instanceindex.Entry, row []byte, err error) {
	item, err := s.backend.GetActorKey(ctx, s.actorType, id, metadataKey)
	if err != nil || !found(item) {
		return nil, nil, err
	}
	m, err := s.listedFrom(ctx, id, item.Data)
	if err == nil {
		err = s.completeKey(ctx, id, &m)
	}
	switch {
	case errors.Is(err, ErrNotFound):
		rest, _ := decodeMetadata(item.Data) // a damaged row has no expiry
		return &instanceindex.Entry{Status: unlisted, Expires: rest.expires}, item.Data, nil
	case err != nil:
		return nil, nil, err
	}
	return new(m.listedEntry()), item.Data, nil
}
