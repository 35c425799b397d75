package vectortest

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// A Stall keeps the queries of one collection from ending.
type Stall struct {
	// Context returns that of a query.
	Context func() context.Context
	// Full reports whether as many queries stand still as the driver runs at once.
	Full func() bool
	// End lets them go on.
	End func()
}

// stalledQueries is more than a pool of connections has on a small machine.
const stalledQueries = 20

// pausing is a context that never ends, and whose method Err calls a function if a scan has called it.
type pausing struct {
	context.Context //nolint:containedctx // it is one
	pause           func()
}

func (p pausing) Err() error {
	if _, caller, _, _ := runtime.Caller(1); strings.Contains(caller, "/exact/") {
		p.pause()
	}
	return nil
}

// StallScans stops each scan in memory where it checks its context.
func StallScans(t *testing.T) Stall {
	var stalled atomic.Int32
	end := make(chan struct{})
	pause := func() {
		stalled.Add(1)
		<-end
	}
	return Stall{
		Context: func() context.Context { return pausing{context.WithoutCancel(t.Context()), pause} },
		Full:    func() bool { return stalled.Load() == stalledQueries },
		End:     func() { close(end) },
	}
}

// RunBesideQueries tests that writes succeed while any number of queries run. stall gets a collection with records. The
// writes go to the collection written, which may be "queried" itself.
func RunBesideQueries(t *testing.T, d Driver, written string, stall func(name string) Stall) {
	t.Helper()
	records := Numbered(3, 0)
	d.Fill(t, "queried", records)
	if written != "queried" {
		d.Fill(t, written, records)
	}
	require.Len(t, d.nearest(t, "queried"), len(records))
	s := stall("queried")
	var calls sync.WaitGroup
	defer calls.Wait()
	defer s.End()
	for range stalledQueries {
		calls.Go(func() {
			results, err := d.Query(s.Context(), "queried", []vector.Query{{Values: []float32{1}, TopK: 10}})
			if assert.NoError(t, err) {
				assert.Len(t, results[0].Matches, len(records), "a query sees one state of the collection")
			}
		})
	}
	eventually.True(t, s.Full, "the queries stand still")
	var done atomic.Bool
	calls.Go(func() {
		defer done.Store(true)
		_, err := d.Upsert(t.Context(), written, Numbered(5, 0), wait)
		assert.NoError(t, err)
		_, err = d.Delete(t.Context(), written, []string{records[0].ID}, wait)
		assert.NoError(t, err)
		assert.NoError(t, d.DeleteCollection(t.Context(), written))
	})
	eventually.True(t, done.Load, "the writes have ended")
}

func (d Driver) nearest(t *testing.T, name string) []vector.Match {
	t.Helper()
	results, err := d.Query(t.Context(), name, []vector.Query{{Values: []float32{1}, TopK: 10}})
	require.NoError(t, err)
	return results[0].Matches
}

// MemoryLimit is the maxMemory of the store that RunMemory tests.
const MemoryLimit = 4 << 20

// RunMemory fills, queries and empties collections, and checks what stays on the heap. open returns the driver that
// writes and the one that queries, which may be the same. No other test may run beside it.
func RunMemory(t *testing.T, open func(t *testing.T) (writer, reader Driver)) {
	t.Helper()
	deleteShare := func(percent int) func(*testing.T, Driver, string, []string) {
		return func(t *testing.T, d Driver, name string, ids []string) {
			_, err := d.Delete(t.Context(), name, ids[:len(ids)*percent/100], wait)
			require.NoError(t, err)
		}
	}
	payload := func(r *vector.Record) { r.Payload = make([]byte, 8000) }
	for name, c := range map[string]struct {
		enlarge func(*vector.Record)
		empty   func(t *testing.T, d Driver, name string, ids []string)
	}{
		"all records":         {payload, deleteShare(100)},
		"a part of them":      {payload, deleteShare(45)},
		"long IDs":            {func(r *vector.Record) { r.ID += strings.Repeat("i", 500) }, deleteShare(99)},
		"values with room":    {func(r *vector.Record) { payload(r); r.Values = append(make([]float32, 0, 2000), 1) }, deleteShare(45)},
		"metadata, by filter": {enlargeMetadata, func(t *testing.T, d Driver, name string, _ []string) { d.deleteAll(t, name, `{"n": {"$gt": 0}}`) }},
		"the collection": {payload, func(t *testing.T, d Driver, name string, _ []string) {
			require.NoError(t, d.DeleteCollection(t.Context(), name))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			writer, reader := open(t)
			before := liveHeap()
			for round := range 3 {
				name := fmt.Sprint(round)
				ids := writer.fillUp(t, name, c.enlarge)
				require.NotEmpty(t, reader.nearest(t, name))
				own := int64(len(ids) * (len(ids[0]) + 32))
				require.Less(t, liveHeap()-before-own, int64(MemoryLimit*5/4), "round %d", round)
				c.empty(t, writer, name, ids)
			}
		})
	}
}

func enlargeMetadata(r *vector.Record) {
	for i := range 15 {
		r.Metadata[fmt.Sprint("field", i)] = []any{strings.Repeat("v", 100+i), float64(i), map[string]any{"a": true}}
	}
}

// fillUp creates a collection, and writes records until the store is full.
func (d Driver) fillUp(t *testing.T, name string, enlarge func(*vector.Record)) (ids []string) {
	t.Helper()
	d.Fill(t, name, nil)
	for size := 512; size >= 16; {
		records := Numbered(size, 0)
		for i := range records {
			records[i].ID = fmt.Sprint(len(ids) + i)
			enlarge(&records[i])
		}
		_, err := d.Upsert(t.Context(), name, records, wait)
		if status.Code(err) == codes.ResourceExhausted {
			size /= 2
			continue
		}
		require.NoError(t, err)
		for _, r := range records {
			ids = append(ids, strings.Clone(r.ID))
		}
	}
	return ids
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // it frees what pools have kept
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
