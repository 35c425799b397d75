package record

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

const running, completed = protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING, protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED

// metadataRows is a Backend with only the metadata of instances. It counts the rows that are read.
type metadataRows struct {
	Backend
	rows             map[string][]byte
	reads, bulkReads atomic.Int64
	// cut makes a bulk read give only its first row.
	cut bool
}

// newRows returns n running instances, and their ids in the order of a list. Pairs of them have the same time.
func newRows(n int) (b *metadataRows, ids []string) {
	b = &metadataRows{rows: make(map[string][]byte)}
	for i := range n {
		ids = append(ids, fmt.Sprintf("order-%05d", i))
		b.put(ids[i], int64(n-i/2), running)
	}
	return b, ids
}

func (b *metadataRows) put(id string, created int64, status protos.OrchestrationStatus) {
	m := metadata{generation: 1, run: 1, name: "order", created: created, status: status}
	m.spans[history].length = 1
	b.rows[id] = m.encode(1)
}

func (b *metadataRows) GetActorKey(_ context.Context, _, id, _ string) (state.Item, error) {
	b.reads.Add(1)
	return state.Item{Data: b.rows[id]}, nil
}

func (b *metadataRows) GetKeyOfActors(_ context.Context, _ string, ids []string, _ string) ([]state.Item, error) {
	b.bulkReads.Add(1)
	items := make([]state.Item, len(ids))
	if b.cut {
		ids = ids[:1]
	}
	for i, id := range ids {
		b.reads.Add(1)
		items[i].Data = b.rows[id]
	}
	return items, nil
}

func (b *metadataRows) ScanActors(_ context.Context, _, _ string, visit func(string, []byte)) error {
	for id, row := range b.rows {
		b.reads.Add(1)
		visit(id, row)
	}
	return nil
}

// listPages returns the ids on a number of pages, or with -1 on all, and the query for the rest.
func listPages(t *testing.T, s *Store, q Query, pages int) (ids []string, next Query) {
	t.Helper()
	for ; pages != 0; pages-- {
		page, err := s.List(t.Context(), q)
		require.NoError(t, err)
		for _, instance := range page.Instances {
			ids = append(ids, instance.ID)
		}
		if q.Token = page.Token; q.Token == "" {
			break
		}
	}
	return ids, q
}

func TestListingAllIsLinear(t *testing.T) {
	for _, n := range []int{300, 3000} {
		b, want := newRows(n)
		got, _ := listPages(t, New(b, "flow", Options{}), Query{Limit: 10}, -1)
		require.Equal(t, want, got)
		require.EqualValues(t, 3*n, b.reads.Load(), "two scans, and each instance for its page")
	}
}

func TestAPageIsReadInBulk(t *testing.T) {
	for _, cut := range []bool{false, true} {
		b, want := newRows(2 * readBatch)
		b.cut = cut
		got, _ := listPages(t, New(b, "flow", Options{}), Query{Limit: len(want)}, -1)
		require.Equal(t, want, got)
		require.EqualValues(t, 2, b.bulkReads.Load())
		require.EqualValues(t, 2*len(want), b.reads.Load(), "one scan, and each instance for its page")
	}
}

func TestEveryPageCountsByStatus(t *testing.T) {
	const failed = protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED
	b, _ := newRows(7)
	b.put("failed", 1, failed)
	s, q := New(b, "flow", Options{}), Query{Limit: 2}
	for range 4 {
		page, err := s.List(t.Context(), q)
		require.NoError(t, err)
		require.Equal(t, map[protos.OrchestrationStatus]int{running: 7, failed: 1}, page.Counts)
		q.Token = page.Token
	}
	page, err := s.List(t.Context(), Query{Statuses: []protos.OrchestrationStatus{failed}})
	require.NoError(t, err)
	require.Equal(t, map[protos.OrchestrationStatus]int{failed: 1}, page.Counts)
}

func TestAListLongerThanACursor(t *testing.T) {
	b, want := newRows(100)
	s := New(b, "flow", Options{})
	s.cursors.maxAhead = 25
	got, q := listPages(t, s, Query{Limit: 10}, 2)
	require.Len(t, s.cursors.waiting[0].ahead, 25)
	rest, _ := listPages(t, s, q, -1)
	require.Equal(t, want, append(got, rest...))
	require.EqualValues(t, (4+1)*100, b.reads.Load())
	require.Empty(t, s.cursors.waiting)
}

func TestATokenNeedsNoCursor(t *testing.T) {
	b, want := newRows(10)
	_, q := listPages(t, New(b, "flow", Options{}), Query{Limit: 2}, 3)
	const released = "MSA4IG9yZGVyLTAwMDA1"
	text, err := base64.RawURLEncoding.DecodeString(q.Token)
	require.NoError(t, err)
	require.Regexp(t, "^1 8 order-00005\x01\\w+$", string(text), "released sidecars read a position just after that instance")
	for _, q.Token = range []string{q.Token, released} {
		got, _ := listPages(t, New(b, "flow", Options{}), q, -1)
		require.Equal(t, want[6:], got)
	}
}

func TestChangesDuringAList(t *testing.T) {
	b, ids := newRows(10)
	b.put(ids[9], 6, completed)
	s, first := New(b, "flow", Options{}), Query{Limit: 2, Statuses: []protos.OrchestrationStatus{running}}
	_, q := listPages(t, s, first, 2)
	all, _ := listPages(t, s, Query{Limit: 2, Token: q.Token}, -1)
	require.Equal(t, ids[4:], all, "other filters do not get the cursor")

	delete(b.rows, ids[4])
	b.put(ids[5], 8, completed)
	b.put(ids[6], 99, running) // it has continued as new
	got, _ := listPages(t, s, q, -1)
	require.Equal(t, ids[6:9], got)

	b, ids = newRows(10)
	s = New(b, "flow", Options{})
	b.put(ids[9], 6, completed)
	listPages(t, s, first, 2)
	b.put(ids[9], 6, running)
	got, _ = listPages(t, s, Query{Limit: 4, Statuses: first.Statuses}, -1)
	require.Equal(t, ids, got, "a list does not go on with the cursor of an earlier one")
}

func TestCursorsAreLimitedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, want := newRows(100)
		s := New(b, "flow", Options{})
		got, q := listPages(t, s, Query{Limit: 1}, 2)
		for limit := range maxCursors {
			listPages(t, s, Query{Limit: 10 + limit}, 2)
		}
		waiting := func() int {
			s.cursors.mu.Lock()
			defer s.cursors.mu.Unlock()
			return len(s.cursors.waiting)
		}
		require.Equal(t, maxCursors, waiting())
		time.Sleep(cursorLifetime)
		synctest.Wait()
		require.Zero(t, waiting())
		rest, _ := listPages(t, s, q, -1)
		require.Equal(t, want, slices.Concat(got, rest))
	})
}

func TestIDsWithPrefixSurvivePurgesBetweenPages(t *testing.T) {
	b, all := newRows(40)
	s := New(b, "flow", Options{})
	var listed []string
	for token := ""; ; {
		ids, next, err := s.IDsWithPrefix(t.Context(), "order-0002", 3, token)
		require.NoError(t, err)
		require.Len(t, ids, min(3, 10-len(listed)))
		for _, id := range ids {
			delete(b.rows, id)
		}
		listed = append(listed, ids...)
		if token = next; token == "" {
			break
		}
	}
	require.Equal(t, all[20:30], listed)
}

func TestAListAcrossReplicasGetsNoCursorOfAnEarlierList(t *testing.T) {
	b, ids := newRows(10)
	first, second := New(b, "flow", Options{}), New(b, "flow", Options{})
	listPages(t, first, Query{Limit: 1}, 4)
	b.put(ids[6], 99, running) // a new instance reuses the ID
	got, q := listPages(t, second, Query{Limit: 1}, 5)
	rest, _ := listPages(t, first, q, -1)
	require.Equal(t, slices.Concat(ids[6:7], ids[:6], ids[7:]), append(got, rest...))
}
