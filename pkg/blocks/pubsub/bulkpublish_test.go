package pubsub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// bulkFake is a broker that keeps the IDs of each batch, and lets the test respond.
type bulkFake struct {
	fake
	batches [][]string
	respond func(ctx context.Context, ids []string) (contrib.BulkPublishResponse, error)
}

func (f *bulkFake) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (contrib.BulkPublishResponse, error) {
	var ids []string
	for _, e := range req.Entries {
		ids = append(ids, e.EntryId)
	}
	f.batches = append(f.batches, ids)
	return f.respond(ctx, ids)
}

func init() {
	Drivers.Register("pubsub.bulkfake", func(*slog.Logger) contrib.PubSub { return new(bulkFake) })
}

func openBulk(t *testing.T) (*Block, *broker.Broker, *bulkFake) {
	t.Helper()
	b := New(Options{AppID: "app1", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1")})
	require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "pubsub", Type: "pubsub.bulkfake", Version: "v1"}))
	instance, err := b.open("pubsub")
	require.NoError(t, err)
	defer instance.Release()
	instance.Component.PublishTarget.IgnoresContext = false
	return b, instance.Component, instance.Component.PubSub.(*bulkFake)
}

// publishNumbers publishes n entries of the size, whose IDs count from 0.
func publishNumbers(t *testing.T, b *Block, n, size int) []broker.Failure {
	t.Helper()
	entries := make([]Entry, n)
	for i := range entries {
		entries[i] = Entry{ID: strconv.Itoa(i), Event: envelope.Event{Data: make([]byte, size), Metadata: map[string]string{"rawPayload": "true"}}}
	}
	failed, err := b.BulkPublish(t.Context(), "pubsub", "t", entries)
	require.NoError(t, err)
	return failed
}

func TestTheTimeLimitIsForEachBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, br, f := openBulk(t)
		f.respond = func(ctx context.Context, _ []string) (contrib.BulkPublishResponse, error) {
			time.Sleep(br.PublishTarget.Timeout - time.Second)
			return contrib.BulkPublishResponse{}, ctx.Err()
		}
		require.Empty(t, publishNumbers(t, b, 2*broker.MaxPublishBatch+2, 1))
		require.Len(t, f.batches, 3)
		require.Equal(t, []string{"2000", "2001"}, f.batches[2])

		f.batches = nil
		require.Empty(t, publishNumbers(t, b, 5, broker.MaxPublishBytes/2))
		require.Equal(t, [][]string{{"0", "1"}, {"2", "3"}}, f.batches)
		require.Len(t, f.published, 1, "the last event is alone")

		f.batches = nil
		f.respond = func(ctx context.Context, ids []string) (contrib.BulkPublishResponse, error) {
			<-ctx.Done()
			return contrib.BulkPublishResponse{FailedEntries: []contrib.BulkPublishResponseFailedEntry{{EntryId: ids[1]}}}, ctx.Err()
		}
		failed := publishNumbers(t, b, 4, broker.MaxPublishBytes/2)
		require.Len(t, f.batches, 1, "no batch follows a time-out")
		require.Len(t, failed, 3, "the broker has confirmed the first event")
		for i, failure := range failed {
			require.Equal(t, strconv.Itoa(i+1), failure.ID)
			require.ErrorIs(t, failure.Err, outbound.ErrTimeout)
		}
	})
}

func TestEachEntryOfABatchHasItsResult(t *testing.T) {
	type failures = []contrib.BulkPublishResponseFailedEntry
	errAll, errOwn := errors.New("all"), errors.New("own")
	for name, tt := range map[string]struct {
		named failures
		err   error
		want  []broker.Failure
	}{
		"named":         {failures{{EntryId: "2"}, {EntryId: "0", Error: errOwn}}, errAll, []broker.Failure{{ID: "0", Err: errOwn}, {ID: "2", Err: errAll}}},
		"without error": {failures{{EntryId: "1"}}, nil, []broker.Failure{{ID: "1", Err: broker.ErrNoReason}}},
		"without names": {nil, errAll, []broker.Failure{{ID: "0", Err: errAll}, {ID: "1", Err: errAll}, {ID: "2", Err: errAll}}},
		"unknown name":  {failures{{EntryId: "x"}}, errAll, []broker.Failure{{ID: "0", Err: errAll}, {ID: "1", Err: errAll}, {ID: "2", Err: errAll}}},
	} {
		b, _, f := openBulk(t)
		f.respond = func(context.Context, []string) (contrib.BulkPublishResponse, error) {
			return contrib.BulkPublishResponse{FailedEntries: tt.named}, tt.err
		}
		require.Equal(t, tt.want, publishNumbers(t, b, 3, 1), name)
	}
}

func TestARetryHasOnlyTheFailedEntries(t *testing.T) {
	b, br, f := openBulk(t)
	br.PublishTarget.Declared = func() *resiliency.Policies { return &resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: 1}} }
	errFull := errors.New("full")
	f.respond = func(_ context.Context, ids []string) (res contrib.BulkPublishResponse, err error) {
		for _, id := range ids[1:] {
			res.FailedEntries = append(res.FailedEntries, contrib.BulkPublishResponseFailedEntry{EntryId: id})
		}
		return res, errFull
	}
	require.Equal(t, []broker.Failure{{ID: "2", Err: errFull}}, publishNumbers(t, b, 3, 1))
	require.Equal(t, [][]string{{"0", "1", "2"}, {"1", "2"}}, f.batches)
}

// One event after the other would take minutes.
func TestBulkPublishToASilentBroker(t *testing.T) {
	b, f := open(t, nil)
	f.err = fmt.Errorf("%w within 5s", outbound.ErrTimeout)
	failed, err := b.BulkPublish(t.Context(), "pubsub", "t", []Entry{{ID: "1"}, {ID: "2"}, {ID: "3"}})
	require.NoError(t, err)
	require.Equal(t, []broker.Failure{{ID: "1", Err: f.err}, {ID: "2", Err: f.err}, {ID: "3", Err: f.err}}, failed)
	require.Len(t, f.published, 1)
}
