package state_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// batches records the bulk calls of one request. The driver finds it in the context.
type batches struct {
	sizes  []int
	limits map[<-chan struct{}]bool // each time limit has a channel of its own
	fail   error                    // of every call, after it has taken effect
	ttl    string                   // of the last entry
	vague  error                    // replaces the error for a conflict
}

type batchesKey struct{}

func recordBatches(t *testing.T) (context.Context, *batches) {
	t.Helper()
	b := &batches{limits: make(map[<-chan struct{}]bool)}
	return context.WithValue(t.Context(), batchesKey{}, b), b
}

func record(ctx context.Context, size int) *batches {
	b := ctx.Value(batchesKey{}).(*batches)
	b.sizes = append(b.sizes, size)
	b.limits[ctx.Done()] = true
	return b
}

type batching struct {
	contrib.Store
	contrib.TransactionalStore
}

func init() {
	state.Drivers.Register("state.batching", func(l *slog.Logger) contrib.Store {
		s := inmemory.New(telemetry.ForDriver(l))
		return batching{s, s.(contrib.TransactionalStore)}
	})
}

func (d batching) BulkGet(ctx context.Context, r []contrib.GetRequest, o contrib.BulkGetOpts) ([]contrib.BulkGetResponse, error) {
	record(ctx, len(r))
	return d.Store.BulkGet(ctx, r, o)
}

func (d batching) BulkSet(ctx context.Context, r []contrib.SetRequest, o contrib.BulkStoreOpts) error {
	b := record(ctx, len(r))
	b.ttl = r[len(r)-1].Metadata["ttlInSeconds"]
	if err := d.Store.BulkSet(ctx, r, o); err != nil {
		return cmp.Or(b.vague, err)
	}
	return b.fail
}

func (d batching) BulkDelete(ctx context.Context, r []contrib.DeleteRequest, o contrib.BulkStoreOpts) error {
	record(ctx, len(r))
	return d.Store.BulkDelete(ctx, r, o)
}

func batchingStore(metadata map[string]string) component.Spec {
	return component.Spec{Name: "s", Type: "state.batching", Version: "v1", Metadata: metadata}
}

func manySaves(count int, value string) (saves []state.SaveRequest) {
	for i := range count {
		saves = append(saves, save(fmt.Sprint("k", i), value)...)
	}
	return saves
}

func TestEachBatchHasItsOwnTimeLimit(t *testing.T) {
	b := newBlock(t, batchingStore(nil))
	saves := manySaves(2500, `1`)
	var keys []string
	var deletes []state.DeleteRequest
	for _, r := range saves {
		keys = append(keys, r.Key)
		deletes = append(deletes, state.DeleteRequest{Key: r.Key})
	}
	ctx, seen := recordBatches(t)
	require.NoError(t, b.Save(ctx, "s", saves))
	items, err := b.BulkGet(ctx, "s", keys, 0, nil)
	require.NoError(t, err)
	for i, item := range items {
		require.Equal(t, keys[i]+"=1", item.Key+"="+string(item.Data))
	}
	require.NoError(t, b.DeleteBulk(ctx, "s", deletes))
	require.Equal(t, []int{1000, 1000, 500, 1000, 1000, 500, 1000, 1000, 500}, seen.sizes)
	require.Len(t, seen.limits, len(seen.sizes))
}

func TestTheKeysOfAnActorAreReadInBatches(t *testing.T) {
	b := newBlock(t, batchingStore(map[string]string{"actorStateStore": "true"}))
	saves := manySaves(1001, `1`)
	require.NoError(t, b.TransactActorKeys(t.Context(), "cart", "7", []state.Operation{{Type: "upsert", SaveRequest: saves[1000]}}))
	var keys []string
	for _, r := range saves {
		keys = append(keys, r.Key)
	}
	ctx, seen := recordBatches(t)
	items, err := b.GetActorKeys(ctx, "cart", "7", keys)
	require.NoError(t, err)
	require.Equal(t, "1", string(items[1000].Data))
	require.Equal(t, []int{1000, 1}, seen.sizes)
}

func TestBatchesAreLimitedInBytesAndHaveNoKeyTwice(t *testing.T) {
	b := newBlock(t, batchingStore(nil))
	ctx, seen := recordBatches(t)
	require.NoError(t, b.Save(ctx, "s", manySaves(5, strings.Repeat("1", 600<<10))))
	require.NoError(t, b.Save(ctx, "s", append(manySaves(4, `1`), manySaves(2, `2`)...)))
	require.Equal(t, []int{3, 2, 4, 2}, seen.sizes)
	require.Equal(t, "2", string(get(t, b, "s", "k1").Data))
}

func TestBulkWriteStopsOnlyWithoutAnAnswer(t *testing.T) {
	b := newBlock(t, batchingStore(nil))
	ctx, seen := recordBatches(t)
	seen.fail = io.EOF
	require.ErrorContains(t, b.Save(ctx, "s", manySaves(1002, `1`)), "2 of 1002 entries were not sent")
	require.Empty(t, get(t, b, "s", "k1001").Data)

	seen.fail = nil
	saves := manySaves(1002, `1`)
	saves[0].ETag = "old"
	require.ErrorContains(t, b.Save(ctx, "s", saves), "etag")
	require.NotEmpty(t, get(t, b, "s", "k1001").Data)
}

func TestBulkWriteNamesEqualErrorsOnce(t *testing.T) {
	b := newBlock(t, batchingStore(nil))
	ctx, seen := recordBatches(t)
	full := errors.New("the disk is full")
	seen.fail = errors.Join(full, errors.New("another error"), full)
	err := b.Save(ctx, "s", manySaves(1500, `1`))
	require.ErrorIs(t, err, full)
	require.Equal(t, "failed to save state in state store s: the disk is full (4 times)\nanother error (2 times)", apierror.From(err).Message)
}

func TestATimeToLiveOfZeroOverridesThatOfTheComponent(t *testing.T) {
	for want, metadata := range map[string]map[string]string{"": nil, "-1": {"ttlInSeconds": "60"}} {
		ctx, seen := recordBatches(t)
		saves := manySaves(2, `1`)
		saves[1].Metadata = map[string]string{"ttlInSeconds": "0"}
		require.NoError(t, newBlock(t, batchingStore(metadata)).Save(ctx, "s", saves))
		require.Equal(t, want, seen.ttl)
	}
}

func TestARetryThatFindsItsOwnWriteIsNoConflict(t *testing.T) {
	declared, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\n"+
		"spec: {policies: {retries: {DefaultComponentOutboundRetryPolicy: {policy: constant, duration: 1ms, maxRetries: 2}}}}"))
	require.NoError(t, err)
	rules := resiliency.NewRules("", telemetry.NewMetrics("app"), telemetry.Discard())
	require.NoError(t, rules.Apply(t.Context(), &resource.Settings{Resources: declared}))
	b := state.New(state.Options{AppID: "app", Rules: rules, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	open(t, b, batchingStore(nil))

	duplicate := errors.New("duplicate key")
	for key, errs := range map[string]struct{ first, conflict error }{
		"lost":                       {first: io.EOF},
		"lost, and then unreachable": {first: &net.OpError{Op: "dial", Err: net.ErrClosed}},
		"lost, without an ETagError": {first: io.EOF, conflict: duplicate},
	} {
		ctx, seen := recordBatches(t)
		seen.fail, seen.vague = errs.first, errs.conflict
		saves := append(save(key, `1`), save("other", `1`)...)
		saves[0].Concurrency = "first-write"
		err = b.Save(ctx, "s", saves)
		require.ErrorContains(t, err, "may have been applied", key)
		require.True(t, store.Unanswered(err), key)

		err = b.Save(ctx, "s", saves)
		require.Equal(t, http.StatusConflict, apierror.From(err).HTTP, "%s: all attempts have got a response", key)
	}
}
