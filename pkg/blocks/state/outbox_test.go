package state_test

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// loop is a broker without a server.
type loop struct {
	internal  chan []byte
	handled   chan error // the results of the internal messages
	published chan []byte
}

func (*loop) MayPublish(string, string) error { return nil }

func (l *loop) PublishCloudEvent(_ context.Context, _, _ string, event []byte) error {
	l.published <- event
	return nil
}

func (l *loop) SendInternal(_ context.Context, _, _ string, data []byte) error {
	l.internal <- data
	return nil
}

func (l *loop) ReceiveInternal(ctx context.Context, _, _ string, handle func(context.Context, []byte) error) {
	for {
		select {
		case data := <-l.internal:
			l.handled <- handle(ctx, data)
		case <-ctx.Done():
			return
		}
	}
}

// event returns the next event.
func (l *loop) event(t *testing.T) map[string]any {
	t.Helper()
	select {
	case data := <-l.published:
		var event map[string]any
		require.NoError(t, json.Unmarshal(data, &event))
		return event
	case <-time.After(time.Minute):
		t.Fatal("the event is lost")
		return nil
	}
}

// withOutbox returns a block with the store "s", which has an outbox.
func withOutbox(t *testing.T, driver string) (*state.Block, *loop) {
	t.Helper()
	l := &loop{make(chan []byte, 10), make(chan error, 10), make(chan []byte, 10)}
	b := state.New(state.Options{AppID: "app", Broker: l, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	open(t, b, component.Spec{Name: "s", Type: driver, Version: "v1", Metadata: map[string]string{"outboxPublishPubsub": "pubsub", "outboxPublishTopic": "saved"}})
	var group sync.WaitGroup
	group.Go(func() { b.Work(t.Context()) })
	t.Cleanup(group.Wait)
	return b, l
}

func TestOutboxInAPartition(t *testing.T) {
	b, l := withOutbox(t, "state.partitioned")
	for _, partition := range []string{"", "p"} {
		md := map[string]string{"partitionKey": partition}
		require.NoError(t, b.Transact(t.Context(), "s", []state.Operation{{Type: "upsert", SaveRequest: save("k", `1`)[0]}}, md))
		event := l.event(t)
		require.NoError(t, <-l.handled)
		marker, err := b.Get(t.Context(), "s", state.GetRequest{Key: event["id"].(string), Metadata: md})
		require.NoError(t, err)
		require.Empty(t, marker.Data, "nobody needs the marker any more")
	}
}

// While an app moves from Dapr, sidecars of both can share an internal topic.
func TestOutboxLeavesMessagesToDapr(t *testing.T) {
	_, l := withOutbox(t, "state.in-memory")
	l.internal <- []byte(`{"id":"outbox-3f2b8c1e-5d0a-4a6e-9a43-0c6a3f1f8f11","specversion":"1.0","data":"1"}`)
	require.ErrorContains(t, <-l.handled, "for a sidecar of Dapr")
	l.internal <- []byte(`{"id":"app||k"}`)
	require.Equal(t, events.Foreign, events.DropReasonOf(<-l.handled), "a strange message does not come again")
}

// The trace of the request goes on in the event, unless the app gives another one.
func TestOutboxKeepsTheTrace(t *testing.T) {
	b, l := withOutbox(t, "state.in-memory")
	const parent, own = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	transact := func(more string) {
		body := `{"operations":[{"operation":"upsert","request":{"key":"k","value":1,"metadata":` + more + `}}]}`
		require.Equal(t, http.StatusNoContent, call(t, b, http.MethodPost, "/v1.0/state/s/transaction", body, "Traceparent: "+parent, "Tracestate: dapr-turn=7,a=b").Code)
	}
	transact(`{}`)
	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("traceparent", parent, "tracestate", "a=b"))
	_, err := b.Methods().Server.ExecuteStateTransaction(ctx, &runtimev1.ExecuteStateTransactionRequest{StoreName: "s", Operations: []*runtimev1.TransactionalStateOperation{
		{OperationType: "upsert", Request: &commonv1.StateItem{Key: "k"}},
	}})
	require.NoError(t, err)
	for range 2 {
		event := l.event(t)
		require.Equal(t, []any{parent, parent, "a=b"}, []any{event["traceid"], event["traceparent"], event["tracestate"]})
	}
	transact(`{"cloudevent.traceparent":"` + own + `"}`)
	require.Equal(t, own, l.event(t)["traceparent"])
}
