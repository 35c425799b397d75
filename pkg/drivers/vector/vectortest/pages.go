package vectortest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Driver is an open driver without a block. Its methods fail the test if the call fails.
type Driver struct{ vector.Driver }

// OpenDriver opens a driver until the end of the test.
func OpenDriver(t *testing.T, spec component.Spec) Driver {
	t.Helper()
	d, err := vector.Drivers.New(spec, telemetry.Discard())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	require.NoError(t, d.Init(t.Context(), metadata.Base{Properties: spec.Metadata}))
	return Driver{d}
}

var wait = retrieval.Write{Wait: time.Minute}

// Numbered returns records with one dimension, whose IDs are in another order than their metadata "n".
func Numbered(count, payloadBytes int) (records []vector.Record) {
	for n := range count {
		id := fmt.Sprint(n%7, "-", n)
		records = append(records, vector.Record{ID: id, Values: []float32{float32(n + 1)}, Payload: make([]byte, payloadBytes), Metadata: map[string]any{"n": float64(n)}})
	}
	return records
}

// Fill creates a collection with one dimension and the records.
func (d Driver) Fill(t *testing.T, name string, records []vector.Record) {
	t.Helper()
	require.NoError(t, d.CreateCollection(t.Context(), name, vector.Shape{Dimensions: 1, Metric: vector.Euclidean}, nil))
	d.put(t, name, records)
}

func (d Driver) put(t *testing.T, name string, records []vector.Record) {
	t.Helper()
	for batch := range slices.Chunk(records, 2500) {
		written, err := d.Upsert(t.Context(), name, batch, wait)
		require.NoError(t, err)
		require.Empty(t, written.Failed)
	}
}

// all lists a collection, and calls between after each page.
func (d Driver) all(t *testing.T, name string, limit int, between func(page []vector.Record)) map[string]vector.Record {
	t.Helper()
	found := make(map[string]vector.Record)
	for cursor, first := "", true; first || cursor != ""; first = false {
		records, next, err := d.List(t.Context(), name, cursor, limit)
		require.NoError(t, err)
		require.LessOrEqual(t, len(records), limit)
		for _, r := range records {
			_, twice := found[r.ID]
			require.False(t, twice, r.ID)
			found[r.ID] = r
		}
		between(records)
		cursor = next
	}
	return found
}

// deleteAll deletes by a filter as the block does, and returns the number of calls.
func (d Driver) deleteAll(t *testing.T, name, condition string) (calls int) {
	t.Helper()
	f, err := filter.Parse(Object(t, condition).AsMap())
	require.NoError(t, err)
	for w, more := wait, true; more; calls++ {
		require.Less(t, calls, 100, "the deletion makes no progress")
		written, err := d.DeleteMatching(t.Context(), name, f, w)
		require.NoError(t, err)
		more, w.Resume = written.More, written.Resume
	}
	return calls
}

func keyed(records []vector.Record) map[string]vector.Record {
	byID := make(map[string]vector.Record)
	for _, r := range records {
		byID[r.ID] = r
	}
	return byID
}

// RunPages tests that a driver lists and deletes in parts of a limited size.
func RunPages(t *testing.T, spec component.Spec) {
	t.Helper()
	d := OpenDriver(t, spec)
	nothing := func([]vector.Record) {}
	t.Run("no collection", func(t *testing.T) {
		_, _, err := d.List(t.Context(), "none", "", 1)
		requireCode(t, codes.NotFound, err)
		_, err = d.DeleteMatching(t.Context(), "none", &filter.Expr{}, wait)
		requireCode(t, codes.NotFound, err)
	})
	t.Run("a listing beside writes", func(t *testing.T) {
		records := Numbered(60, 1)
		d.Fill(t, "listed", records)
		got := d.all(t, "listed", 6, func(page []vector.Record) {
			d.put(t, "listed", page)
			_, err := d.Delete(t.Context(), "listed", []string{page[0].ID, page[len(page)-1].ID}, wait)
			require.NoError(t, err)
		})
		require.Equal(t, keyed(records), got)
	})
	t.Run("large records", func(t *testing.T) {
		records := Numbered(5, 2<<20)
		records[2].Payload = make([]byte, 4<<20)
		d.Fill(t, "large", records)
		require.Equal(t, keyed(records), d.all(t, "large", 100, func(page []vector.Record) { require.Len(t, page, 1) }))
		require.Greater(t, d.deleteAll(t, "large", `{"n": {"$gte": 0}}`), 1)
		require.Empty(t, d.all(t, "large", 100, nothing))
	})
	t.Run("a deletion of many records, and of few among many", func(t *testing.T) {
		records := Numbered(4500, 1)
		d.Fill(t, "many", records)
		d.Fill(t, "other", records[:3])
		require.Greater(t, d.deleteAll(t, "many", `{"n": {"$in": [0, 1999, 2000, 4499]}}`), 1)
		require.Len(t, d.all(t, "many", 1000, nothing), len(records)-4)
		require.Greater(t, d.deleteAll(t, "many", `{"n": {"$gte": 3}}`), 1)
		require.Equal(t, keyed(records[1:3]), d.all(t, "many", 1000, nothing))
		require.Equal(t, keyed(records[:3]), d.all(t, "other", 1000, nothing))
		results, err := d.Query(t.Context(), "many", []vector.Query{{Values: []float32{1}, TopK: 10}})
		require.NoError(t, err)
		require.Len(t, results[0].Matches, 2)
	})
}
