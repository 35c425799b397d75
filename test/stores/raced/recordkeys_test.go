package raced

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

func startedWithKey(name, key string, at int) []*protos.HistoryEvent {
	e := started(name, at)
	e.GetExecutionStarted().Tags = map[string]string{"dapr.io/key": key}
	return []*protos.HistoryEvent{e}
}

// listedIDs returns the IDs on all pages of a list, and the total of the first page.
func listedIDs(t *testing.T, records *record.Store, q record.Query) (ids []string, total int) {
	t.Helper()
	for {
		page, err := records.List(t.Context(), q)
		require.NoError(t, err)
		if q.Token == "" {
			total = page.Total
		}
		for _, s := range page.Instances {
			ids = append(ids, s.ID)
		}
		if q.Token, q.Reindex = page.Token, false; q.Token == "" {
			return ids, total
		}
	}
}

// testListsByKey starts, ends, replaces and purges instances at random, and compares lists with a model after each write.
func testListsByKey(t *testing.T, b *state.Block, indexed bool) { //nolint:thelper // it is the body of a test
	const actorType = "dapr.internal.default.keys.workflow"
	ctx, random, store := t.Context(), rand.New(rand.NewPCG(74, 1)), &countedScans{countedReads: countedReads{Block: b}}
	records := record.New(store, actorType, record.Options{})
	names := []string{"order", "refund"}
	keys := []string{"", "order", "%_'\"\\ *ü\n\x00"}
	type instance struct {
		id, name, key string
		status        protos.OrchestrationStatus
	}
	var model []instance // the newest first

	for step := range 50 {
		id := []string{"a", "a%", "a_b", "A", "größe"}[random.IntN(5)]
		in, err := records.Load(ctx, id)
		if !errors.Is(err, record.ErrNotFound) {
			require.NoError(t, err)
		}
		at := slices.IndexFunc(model, func(i instance) bool { return i.id == id })
		switch {
		case at >= 0 && random.IntN(4) == 0:
			require.NoError(t, records.Purge(ctx, in))
			model = slices.Delete(model, at, at+1)
		case at >= 0 && model[at].status == statusRunning:
			require.NoError(t, records.Commit(ctx, in, record.Change{History: []*protos.HistoryEvent{failed()}}))
			model[at].status = statusFailed
		default:
			next := instance{id, names[random.IntN(2)], keys[random.IntN(3)], statusRunning}
			require.NoError(t, records.Commit(ctx, in, record.Change{Reset: true, History: startedWithKey(next.name, next.key, step)}))
			model = slices.Insert(slices.DeleteFunc(model, func(i instance) bool { return i.id == id }), 0, next)
		}

		for _, key := range keys {
			// A page repairs the entries that it has, so only a short one shows wrong ones in its total.
			q := record.Query{Limit: 1, Key: key, Name: []string{"", "", "order"}[random.IntN(3)], IDPrefix: []string{"", "", "a", "a%", "grö"}[random.IntN(5)]}
			q.Statuses = [][]protos.OrchestrationStatus{nil, nil, {statusRunning}, {statusFailed}}[random.IntN(4)]
			var want []string
			for _, i := range model {
				hasStatus := q.Statuses == nil || q.Statuses[0] == i.status
				if hasStatus && (key == "" || key == i.key) && (q.Name == "" || q.Name == i.name) && strings.HasPrefix(i.id, q.IDPrefix) {
					want = append(want, i.id)
				}
			}
			got, total := listedIDs(t, records, q)
			require.Equal(t, want, got, "step %d: %+v", step, q)
			require.Len(t, want, total, "step %d: %+v", step, q)
		}
	}
	require.Equal(t, indexed, store.scans.Load() == 0)
}

// keyless is the store as a sidecar writes it that keeps the index, but knows no keys.
type keyless struct{ *state.Block }

func (k keyless) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	const entry = "daprIndexEntry"
	operations = slices.Clone(operations)
	fence := &operations[0]
	fence.Value = withoutKey(fence.Value)
	fence.Metadata = maps.Clone(fence.Metadata)
	if fields := strings.Fields(fence.Metadata[entry]); len(fields) > 1 {
		fence.Metadata[entry] = strings.Join(fields[:5], " ") + " 0 false"
	} else {
		delete(fence.Metadata, entry)
	}
	return k.Block.TransactActorKeys(ctx, actorType, id, operations)
}

// withoutKey drops the last field in the field 1000 of a row "metadata".
func withoutKey(row []byte) (rest []byte) {
	for len(row) > 0 {
		number, _, size := protowire.ConsumeField(row)
		if number != 1000 {
			rest, row = append(rest, row[:size]...), row[size:]
			continue
		}
		own, _ := protowire.ConsumeBytes(row[protowire.SizeTag(number):])
		var kept, last int
		for kept+last < len(own) {
			kept += last
			_, _, last = protowire.ConsumeField(own[kept:])
		}
		return protowire.AppendBytes(protowire.AppendTag(rest, number, protowire.BytesType), own[:kept])
	}
	return rest
}

func testKeysBesideOlderSidecars(t *testing.T, b *state.Block, indexed bool) { //nolint:thelper // it is the body of a test
	const actorType = "dapr.internal.default.mixed.workflow"
	ctx := t.Context()
	records, older := record.New(b, actorType, record.Options{}), record.New(keyless{b}, actorType, record.Options{})
	load := func(id string) *record.Instance {
		in, err := records.Load(ctx, id)
		require.NoError(t, err)
		return in
	}
	list := func(q record.Query) string {
		q.Key = "acme"
		return fmt.Sprint(listedIDs(t, records, q))
	}
	onlyFailed := record.Query{Statuses: []protos.OrchestrationStatus{statusFailed}}
	for i, id := range []string{"ended", "purged", "replaced"} {
		require.NoError(t, records.Commit(ctx, record.Blank(id), record.Change{History: startedWithKey("order", "acme", i)}))
	}
	require.Equal(t, "[replaced purged ended] 3", list(record.Query{}))

	fail(t, older, "ended")
	fail(t, older, "replaced")
	require.NoError(t, older.Purge(ctx, load("purged")))
	require.NoError(t, older.Commit(ctx, load("replaced"), record.Change{Reset: true, History: startedWithKey("order", "other", 3)}))
	for i, id := range []string{"idle", "taken"} {
		require.NoError(t, older.Commit(ctx, record.Blank(id), record.Change{History: startedWithKey("order", "acme", 4+i)}))
	}
	summary, err := records.Get(ctx, "idle")
	require.NoError(t, err)
	require.Equal(t, "acme", summary.Key)
	if !indexed {
		require.Equal(t, "[taken idle ended] 3", list(record.Query{}), "a scan reads the key from the history")
		require.Equal(t, "[ended] 1", list(onlyFailed))
		return
	}
	require.Equal(t, "[ended] 1", list(record.Query{}), "a list has no instance of another key, and repairs the entries that it meets")
	require.Equal(t, "[ended] 1", list(onlyFailed))
	require.NoError(t, records.Commit(ctx, load("taken"), record.Change{}))
	require.Equal(t, "[taken ended] 2", list(record.Query{}), "any commit restores the key")
	require.Equal(t, "[taken idle ended] 3", list(record.Query{Reindex: true}))
}
