package pubsub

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
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const someTrace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

var onBus = &subscription{SubscriptionSpec: resource.SubscriptionSpec{PubsubName: "bus", BulkSubscribe: resource.BulkSubscribe{MaxMessagesCount: 1}}}

func arrived(t *testing.T, data string, metadata map[string]string) *cloudEvent {
	t.Helper()
	e, err := toCloudEvent(&Delivery{NewMessage: &contrib.NewMessage{Data: []byte(data), Metadata: metadata}}, "bus", "dead", false)
	require.NoError(t, err)
	return e
}

func grpcHeader(e *cloudEvent, s *subscription) http.Header {
	h, _ := e.header(s, app.GRPC)
	return h
}

func TestHeadersAreAlwaysValid(t *testing.T) {
	e := arrived(t, `{"traceparent":"a\nb"}`, map[string]string{"ok": "1", "a b": "1", "c": "\x00", "d": "é"})
	require.Equal(t, http.Header{"Metadata.ok": {"1"}, "Ok": {"1"}, "Metadata.dapr-Encoded": {"c=%00&d=%C3%A9&a+b=1"}, "Pubsubname": {"bus"}}, grpcHeader(e, onBus))
	require.Equal(t, http.Header{"Traceparent": {noTrace}, "Pubsubname": {"bus"}}, grpcHeader(arrived(t, "raw", nil), onBus), "as for events that are not raw")
}

func TestMetadataReplacesNoHeader(t *testing.T) {
	for _, name := range []string{
		"dapr-api-token", "Dapr-Caller-App-Id", "dapr_caller_app_id", "dapr.app.id", "X-DaprErrorResponseHeader", "content-length", "Content-Type",
		"content-encoding", "transfer-encoding", "connection", "host", "expect", "x-forwarded-for", "grpc-timeout", "pubsubName", "traceparent",
	} {
		want := http.Header{"Traceparent": {someTrace}, "Pubsubname": {"bus"}}
		want.Set("metadata."+name, "forged")
		assert.Equal(t, want, grpcHeader(arrived(t, `{"traceparent":"`+someTrace+`"}`, map[string]string{name: "forged"}), onBus), name)
	}
	h := grpcHeader(arrived(t, "{}", map[string]string{"a": "1", "metadata.a": "2"}), onBus)
	assert.Equal(t, "1", h.Get("metadata.a"))
	assert.Equal(t, "2", h.Get("metadata.metadata.a"))
}

func TestLongMetadataIsSentOnce(t *testing.T) {
	long := strings.Repeat("x", 5000)
	h := grpcHeader(arrived(t, "{}", map[string]string{"long": long, "short": "1"}), onBus)
	assert.Equal(t, long, h.Get("metadata.long"))
	assert.Empty(t, h.Get("long"))
	assert.Equal(t, "1", h.Get("short"))
}

func TestOmittedMetadataIsLogged(t *testing.T) {
	l := newLedger(t, Options{App: droppingApp(t)}, nil)
	require.NoError(t, l.sendHTTP(t.Context(), onBus, "/", arrived(t, `{"id":"e7"}`, map[string]string{"image": strings.Repeat("\x00", 5000)})))
	require.Regexp(t, "warn.*without some of its metadata.*e7.*image", l.log.String())
}

func TestRawPayloadsHaveTheirTrace(t *testing.T) {
	m := &contrib.NewMessage{Data: []byte("x"), Metadata: map[string]string{"traceparent": someTrace, "tracestate": "a=b"}}
	e, err := toCloudEvent(&Delivery{NewMessage: m}, "bus", "t", true)
	require.NoError(t, err)
	h := grpcHeader(e, &subscription{raw: true})
	assert.Equal(t, []string{someTrace, "a=b"}, []string{e.text("traceid"), e.text("tracestate")})
	assert.Equal(t, []string{someTrace, someTrace, "a=b"}, []string{h.Get("traceid"), h.Get("traceparent"), h.Get("tracestate")})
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

func (recordingApp) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: []*runtimev1.TopicSubscription{{PubsubName: "bus", Topic: "dead"}}}, nil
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

func blockFor(t *testing.T, protocol app.Protocol, l net.Listener) *Block {
	t.Helper()
	channel, err := app.New(app.Options{Protocol: protocol, Port: l.Addr().(*net.TCPAddr).Port, Token: "secret"})
	require.NoError(t, err)
	t.Cleanup(func() { channel.Close() })
	return New(Options{AppID: "app1", App: channel, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1")})
}

func TestWhatGRPCAppsGet(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, calls := grpc.NewServer(), make(chan recordedCall, 1)
	runtimev1.RegisterAppCallbackServer(server, recordingApp{calls: calls})
	go server.Serve(l)
	defer server.Stop()
	b := blockFor(t, app.GRPC, l)
	listOnce(t, b)
	listed, _ := b.subscriptions.of("bus")
	s := listed["dead"]
	e := arrived(t, `{"topic":"orders","pubsubname":"bus","traceparent":"`+someTrace+`"}`, map[string]string{"From": "ann", "dapr-api-token": "forged"})

	r, err := s.route(t.Context(), e, func(*route, error) error { return nil })
	require.NoError(t, err)
	require.NoError(t, b.sendGRPC(t.Context(), s, r.path, e))
	got := <-calls
	assert.Empty(t, got.event.GetPath())
	assert.Equal(t, "dead", got.event.GetTopic())
	assert.Equal(t, map[string]any{"topic": "orders", "pubsubname": "bus", "traceparent": someTrace}, got.event.GetExtensions().AsMap())
	for name, want := range map[string]string{"from": "ann", "metadata.from": "ann", "pubsubname": "bus", "dapr-api-token": "secret", "traceparent": someTrace} {
		assert.Equal(t, []string{want}, got.md[name], name)
	}
	assert.Len(t, got.md["grpc-trace-bin"], 1)

	q, ids := b.newBatcher(plain(), onBus), make(map[string]bool)
	for range 2 {
		require.NoError(t, q.send(t.Context(), onBus, r.path, e))
		got = <-calls
		assert.Equal(t, map[string]string{"pubsubName": "bus"}, got.batch.GetMetadata())
		assert.Equal(t, []string{someTrace}, got.md["traceparent"])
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
		assert.Equal(t, someTrace, r.Header.Get("traceparent"))
		assert.NoError(t, uuid.Validate(got.Entries[0].EntryID))
		w.Write([]byte(`{"statuses":[{"entryId":"` + got.Entries[0].EntryID + `","status":"SUCCESS"}]}`))
	}))
	defer server.Close()
	q := blockFor(t, app.HTTP, server.Listener).newBatcher(plain(), onBus)
	require.NoError(t, q.send(t.Context(), onBus, "/", arrived(t, `{"traceparent":"`+someTrace+`"}`, nil)))
}

func TestAnEventDoesNotBelongToTheTurnThatPublishesIt(t *testing.T) {
	const state = "dapr-turn=7,a=b"
	for _, raw := range []string{"true", "false"} {
		e := &Event{Trace: Trace{someTrace, state}, Metadata: map[string]string{"rawPayload": raw}}
		message, err := new(Block).encode(new(broker), "placed", e)
		require.NoError(t, err)
		stored := string(message) + e.Metadata["tracestate"]
		assert.Contains(t, stored, "a=b")
		assert.NotContains(t, stored, "dapr-turn")
	}
	fromOlderSidecar := arrived(t, `{"traceparent":"`+someTrace+`","tracestate":"`+state+`"}`, nil)
	assert.Equal(t, "a=b", grpcHeader(fromOlderSidecar, onBus).Get("tracestate"))
}
