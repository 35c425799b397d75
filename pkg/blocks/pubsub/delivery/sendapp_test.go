package delivery

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const publisherTrace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func arrivalOf(t *testing.T, data string, metadata map[string]string) Arrival {
	t.Helper()
	e, err := envelope.Parse(&contrib.NewMessage{Data: []byte(data), Metadata: metadata}, "", "bus", "dead", false)
	require.NoError(t, err)
	return Arrival{CloudEvent: e}
}

var onBus = &subscription.Subscription{SubscriptionSpec: resource.SubscriptionSpec{PubsubName: "bus", BulkSubscribe: resource.BulkSubscribe{MaxMessagesCount: 1}}}

func TestOmittedMetadataIsLogged(t *testing.T) {
	l := newLedger(t, Options{App: droppingApp(t)}, nil)
	require.NoError(t, l.caller.sendHTTP(t.Context(), onBus, "/", arrivalOf(t, `{"id":"e7"}`, map[string]string{"image": strings.Repeat("\x00", 5000)})))
	require.Regexp(t, "warn.*without some of its metadata.*e7.*image", l.log.String())
}

// recordingApp is a gRPC app that keeps its last call.
type recordingApp struct {
	runtimev1.UnimplementedAppCallbackServer
	calls chan recordedCall
}

type recordedCall struct {
	md    metadata.MD
	event *runtimev1.TopicEventRequest
	batch *runtimev1.TopicEventBulkRequest
}

func (a recordingApp) OnTopicEvent(ctx context.Context, in *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	a.calls <- recordedCall{md: md, event: in}
	return new(runtimev1.TopicEventResponse), nil
}

func (a recordingApp) OnBulkTopicEvent(ctx context.Context, in *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	a.calls <- recordedCall{md: md, batch: in}
	return &runtimev1.TopicEventBulkResponse{Statuses: []*runtimev1.TopicEventBulkResponseEntry{{EntryId: in.GetEntries()[0].GetEntryId()}}}, nil
}

func callerFor(t *testing.T, protocol app.Protocol, l net.Listener) *appCaller {
	t.Helper()
	channel, err := app.New(app.Options{Protocol: protocol, Port: l.Addr().(*net.TCPAddr).Port, Token: "secret"})
	require.NoError(t, err)
	t.Cleanup(func() { channel.Close() })
	return newAppCaller(channel, telemetry.Discard())
}

func TestWhatGRPCAppsGet(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, calls := grpc.NewServer(), make(chan recordedCall, 1)
	runtimev1.RegisterAppCallbackServer(server, recordingApp{calls: calls})
	go server.Serve(l)
	defer server.Stop()
	caller := callerFor(t, app.GRPC, l)
	e := arrivalOf(t, `{"topic":"orders","pubsubname":"bus","traceparent":"`+publisherTrace+`"}`, map[string]string{"From": "ann", "dapr-api-token": "forged"})

	require.NoError(t, caller.sendGRPC(t.Context(), onBus, "", e))
	got := <-calls
	assert.Empty(t, got.event.GetPath())
	assert.Equal(t, "dead", got.event.GetTopic())
	assert.Equal(t, map[string]any{"topic": "orders", "pubsubname": "bus", "traceparent": publisherTrace}, got.event.GetExtensions().AsMap())
	for name, want := range map[string]string{"from": "ann", "metadata.from": "ann", "pubsubname": "bus", "dapr-api-token": "secret", "traceparent": publisherTrace} {
		assert.Equal(t, []string{want}, got.md[name], name)
	}
	assert.Len(t, got.md["grpc-trace-bin"], 1)

	q, ids := caller.newBatcher(plain(), onBus), make(map[string]bool)
	for range 2 {
		require.NoError(t, q.send(t.Context(), onBus, "", e))
		got = <-calls
		assert.Equal(t, map[string]string{"pubsubName": "bus"}, got.batch.GetMetadata())
		assert.Equal(t, []string{publisherTrace}, got.md["traceparent"])
		ids[got.batch.GetEntries()[0].GetEntryId()] = true
	}
	assert.Len(t, ids, 2, "no batch repeats an ID of another")
}

func TestWhatHTTPAppsGetInABatch(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var got struct {
			Metadata map[string]string
			Entries  []struct{ EntryID string }
		}
		if !assert.NoError(t, json.NewDecoder(r.Body).Decode(&got)) {
			return
		}
		assert.Equal(t, map[string]string{"pubsubName": "bus"}, got.Metadata)
		assert.Equal(t, publisherTrace, r.Header.Get("traceparent"))
		assert.NoError(t, uuid.Validate(got.Entries[0].EntryID))
		w.Write([]byte(`{"statuses":[{"entryId":"` + got.Entries[0].EntryID + `","status":"SUCCESS"}]}`))
	}))
	defer server.Close()
	q := callerFor(t, app.HTTP, server.Listener).newBatcher(plain(), onBus)
	require.NoError(t, q.send(t.Context(), onBus, "/", arrivalOf(t, `{"traceparent":"`+publisherTrace+`"}`, nil)))
}
