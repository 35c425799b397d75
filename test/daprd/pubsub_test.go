package daprd

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// delivery is an event that an app has received.
type delivery struct {
	path, topic, data, contentType, id string
	header                             http.Header
}

// subscriber is an app that receives events, over HTTP or gRPC.
type subscriber struct {
	runtimev1.UnimplementedAppCallbackServer
	// subscriptions are those that the app lists.
	subscriptions []*runtimev1.TopicSubscription
	// response returns the status of an event. For HTTP, a number is the status of the
	// response. Nil means success.
	respond func(delivery) string
	events  chan delivery
	// largest is the number of events in the largest request of a bulk subscription.
	largest atomic.Int32
}

// topic returns a subscription for the component "pubsub" whose path is the topic.
func topic(name string) *runtimev1.TopicSubscription {
	return &runtimev1.TopicSubscription{PubsubName: "pubsub", Topic: name, Routes: &runtimev1.TopicRoutes{Default: "/" + name}}
}

// run starts the app and returns the flags for its sidecar.
func (a *subscriber) run(t *testing.T, protocol string) (flags []string) {
	t.Helper()
	a.events = make(chan delivery, 1000)
	if protocol == "http" {
		return []string{"--app-port", httpApp(t, a.ServeHTTP)}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer()
	runtimev1.RegisterAppCallbackServer(s, a)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return []string{"--app-protocol", "grpc", "--app-port", portOf(l.Addr().String())}
}

func (a *subscriber) receive(d delivery) string {
	status := "SUCCESS"
	if a.respond != nil {
		status = a.respond(d)
	}
	a.events <- d
	return status
}

type cloudEvent struct {
	ID, Topic, DataContentType string
	Data                       json.RawMessage
	Base64                     []byte `json:"data_base64"`
}

func (e *cloudEvent) delivery(r *http.Request) delivery {
	data := string(e.Data)
	if e.DataContentType != "application/json" && json.Unmarshal(e.Data, &data) != nil {
		data = string(e.Base64)
	}
	return delivery{r.URL.Path, e.Topic, data, e.DataContentType, e.ID, r.Header}
}

type bulkStatus struct {
	EntryID string `json:"entryId"`
	Status  string `json:"status"`
}

func (a *subscriber) receiveBulk(w http.ResponseWriter, r *http.Request, body []byte) {
	var request struct {
		Entries []struct {
			EntryID string
			Event   cloudEvent
		}
	}
	if err := json.Unmarshal(body, &request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	a.largest.Store(max(a.largest.Load(), int32(len(request.Entries))))
	var statuses []bulkStatus
	for _, e := range request.Entries {
		statuses = append(statuses, bulkStatus{e.EntryID, a.receive(e.Event.delivery(r))})
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"statuses": statuses})
}

func (a *subscriber) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/dapr/subscribe" {
		var list []map[string]any
		for _, s := range a.subscriptions {
			list = append(list, map[string]any{
				"pubsubname": s.GetPubsubName(), "topic": s.GetTopic(), "metadata": s.GetMetadata(), "deadLetterTopic": s.GetDeadLetterTopic(),
				"routes": s.GetRoutes(), "bulkSubscribe": map[string]any{
					"enabled": s.GetBulkSubscribe().GetEnabled(), "maxMessagesCount": s.GetBulkSubscribe().GetMaxMessagesCount(),
					"maxAwaitDurationMs": s.GetBulkSubscribe().GetMaxAwaitDurationMs(),
				},
			})
		}
		_ = json.NewEncoder(w).Encode(list)
		return
	}
	body, _ := io.ReadAll(r.Body)
	if r.Header.Get("Content-Type") == "application/json" {
		a.receiveBulk(w, r, body)
		return
	}
	var event cloudEvent
	if err := json.Unmarshal(body, &event); err != nil || r.Header.Get("Content-Type") != "application/cloudevents+json" {
		http.Error(w, "not a CloudEvent", http.StatusBadRequest)
		return
	}
	status := a.receive(event.delivery(r))
	if code := map[string]int{"404": 404, "500": 500}[status]; code != 0 {
		w.WriteHeader(code)
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]string{"status": status})
}

func (a *subscriber) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: a.subscriptions}, nil
}

func (a *subscriber) OnTopicEvent(ctx context.Context, e *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	header := http.Header{}
	md, _ := metadata.FromIncomingContext(ctx)
	for name, values := range md {
		header[http.CanonicalHeaderKey(name)] = values
	}
	response := a.receive(delivery{e.GetPath(), e.GetTopic(), string(e.GetData()), e.GetDataContentType(), e.GetId(), header})
	if response == "500" {
		return nil, status.Error(codes.Internal, "broken")
	}
	return &runtimev1.TopicEventResponse{Status: runtimev1.TopicEventResponse_TopicEventResponseStatus(runtimev1.TopicEventResponse_TopicEventResponseStatus_value[response])}, nil
}

func (a *subscriber) OnBulkTopicEvent(ctx context.Context, in *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	a.largest.Store(max(a.largest.Load(), int32(len(in.GetEntries()))))
	out := new(runtimev1.TopicEventBulkResponse)
	for _, e := range in.GetEntries() {
		event := e.GetCloudEvent()
		response, err := a.OnTopicEvent(ctx, &runtimev1.TopicEventRequest{
			Id: event.GetId(), Data: event.GetData(), DataContentType: event.GetDataContentType(), Topic: in.GetTopic(), Path: in.GetPath(),
		})
		if err != nil {
			return nil, err
		}
		out.Statuses = append(out.Statuses, &runtimev1.TopicEventBulkResponseEntry{EntryId: e.GetEntryId(), Status: response.GetStatus()})
	}
	return out, nil
}

// next waits for the next event.
func (a *subscriber) next(t *testing.T) delivery {
	t.Helper()
	select {
	case d := <-a.events:
		return d
	case <-time.After(rig.Deadline):
		t.Fatal("no event")
		return delivery{}
	}
}

// onEveryBroker runs a test with each broker and each protocol of the app. resources has
// the component "pubsub".
func onEveryBroker(t *testing.T, test func(t *testing.T, protocol, resources string)) {
	t.Helper()
	for _, broker := range []string{"in-memory", "redis"} {
		for _, protocol := range []string{"http", "grpc"} {
			t.Run(broker+" "+protocol, func(t *testing.T) {
				t.Parallel()
				var metadata []string
				if broker == "redis" {
					metadata = append(metadata, "redisHost="+servers.Redis(t))
				}
				test(t, protocol, component("pubsub", "pubsub."+broker, metadata...))
			})
		}
	}
}

func TestPublishAndSubscribe(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, protocol, resources string) {
		t.Helper()
		app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{topic("listed")}}
		s := start(t, "a", rig.Given{Args: app.run(t, protocol), Resources: resources + subscriptionYAML("declared", "/declared", "")})
		s.WaitFor("/v1.0/healthz")
		s.WaitLog("app is subscribed to the following topics: [[declared listed]] through pubsub=pubsub")

		const trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
		a := s.Call(http.MethodPost, "/v1.0/publish/pubsub/listed?metadata.key=k1", `{"id": 12345678901234567890}`, "Content-Type: application/json", "traceparent: "+trace)
		require.Equal(t, http.StatusNoContent, a.Status, a.Body)
		d := app.next(t)
		require.Equal(t, "/listed", d.path)
		require.Equal(t, "listed", d.topic)
		require.Contains(t, d.data, "12345678901234567890")
		require.Equal(t, "application/json", d.contentType)
		require.NotEmpty(t, d.id)
		require.Equal(t, trace, d.header.Get("traceparent"))
		require.Equal(t, "k1", d.header.Get("metadata.key"))
		require.Equal(t, "k1", d.header.Get("key"))
		require.Equal(t, "pubsub", d.header.Get("pubsubname"))

		for contentType, data := range map[string]string{"": "hello", "text/xml": "<a/>", "application/octet-stream": "\x00\xff"} {
			_, err := s.PublishEvent(t.Context(), &runtimev1.PublishEventRequest{
				PubsubName: "pubsub", Topic: "declared", Data: []byte(data), DataContentType: contentType,
			})
			require.NoError(t, err)
			d = app.next(t)
			require.Equal(t, "/declared", d.path)
			require.Equal(t, data, d.data)
		}
	})
}

// subscriptionYAML returns a Subscription of the component "pubsub". more is added to its
// spec.
func subscriptionYAML(topic, route, more string) string {
	return "\n---\napiVersion: dapr.io/v1alpha1\nkind: Subscription\nmetadata:\n  name: " + strings.Trim(route, "/") +
		"\nspec:\n  pubsubname: pubsub\n  topic: " + topic + "\n  route: " + route + "\n" + more
}

func TestEventsAreSentAgainUntilTheAppHasThem(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, protocol, resources string) {
		t.Helper()
		responses := []string{"RETRY", "500", "NONSENSE", "SUCCESS", "DROP", "SUCCESS"}
		if protocol == "grpc" {
			responses[2] = "500" // the type of the status has no other values
		}
		app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{topic("t")}, respond: func(delivery) string {
			response := responses[0]
			responses = responses[1:]
			return response
		}}
		s := start(t, "a", rig.Given{Args: app.run(t, protocol), Resources: resources})
		s.WaitFor("/v1.0/healthz")
		seen := map[string]bool{}
		for _, times := range []int{4, 1, 1} {
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", "x").Status)
			first := app.next(t)
			for range times - 1 {
				require.Equal(t, first.id, app.next(t).id)
			}
			require.False(t, seen[first.id])
			seen[first.id] = true
		}
		s.WaitMetric(`reason="app_dropped",topic="t"} 1`)
	})
}

func TestBlockShutdownEndsTheSubscriptions(t *testing.T) {
	t.Parallel()
	app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{topic("t")}}
	s := start(t, "a", rig.Given{Args: append(app.run(t, "http"), "--dapr-block-shutdown-duration", "1h"), Resources: component("pubsub", "pubsub.in-memory")})
	s.WaitFor("/v1.0/healthz")
	publish := func() {
		require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", "x").Status)
	}
	publish()
	app.next(t)
	s.Signal(syscall.SIGTERM)
	s.WaitLog("shutdown is blocked for 1h0m0s")
	eventually.True(t, func() bool {
		publish()
		select {
		case <-app.events:
			return false
		case <-time.After(200 * time.Millisecond):
			return true
		}
	}, "the app gets no more events")
	s.Kill()
}

func TestTheGraceForEventsBeginsAfterTheBlock(t *testing.T) {
	t.Parallel()
	arrived, held := make(chan struct{}, 1), newGate(t)
	defer held.open()
	app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{topic("t")}, respond: func(delivery) string {
		arrived <- struct{}{}
		<-held.opened
		return "SUCCESS"
	}}
	s := start(t, "a", rig.Given{
		Args:      append(app.run(t, "http"), "--dapr-block-shutdown-duration", "1h", "--dapr-graceful-shutdown-seconds", "1"),
		Resources: component("pubsub", "pubsub.in-memory"),
	})
	s.WaitFor("/v1.0/healthz")
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", "x").Status)
	rig.Next(t, arrived)
	s.Signal(syscall.SIGTERM)
	s.WaitLog("shutdown is blocked for 1h0m0s")
	time.Sleep(2500 * time.Millisecond) // longer than the grace
	held.open()
	eventually.True(t, func() bool { return strings.Contains(s.metrics(), `process_status="success"`) }, "the event has not succeeded")
	s.Kill()
}

func TestDeadLetters(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"http", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			orders := topic("orders")
			orders.DeadLetterTopic = "dead"
			app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{orders, topic("dead")}, respond: func(d delivery) string {
				if d.path == "/dead" {
					return "SUCCESS"
				}
				return d.data
			}}
			s := start(t, protocol, rig.Given{Args: app.run(t, protocol), Resources: component("pubsub", "pubsub.in-memory")})
			s.WaitFor("/v1.0/healthz")
			for _, response := range []string{"DROP", "RETRY", "500"} {
				require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/orders", response).Status)
				first, dead := app.next(t), app.next(t)
				require.Equal(t, "/orders", first.path)
				require.Equal(t, "/dead", dead.path)
				require.Equal(t, first.id, dead.id)
				// The CloudEvent keeps its topic. A gRPC request names the one of the subscription.
				require.Equal(t, map[string]string{"http": "orders", "grpc": "dead"}[protocol], dead.topic)
				require.Equal(t, response, dead.data)
			}
		})
	}
}

func TestBulk(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, protocol, resources string) {
		t.Helper()
		bulk := topic("t")
		bulk.BulkSubscribe = &runtimev1.BulkSubscribeConfig{Enabled: true, MaxMessagesCount: 3, MaxAwaitDurationMs: 50}
		var retried atomic.Bool
		app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{bulk}, respond: func(d delivery) string {
			if d.data == "two" && !retried.Swap(true) {
				return "RETRY"
			}
			return "SUCCESS"
		}}
		s := start(t, "a", rig.Given{Args: app.run(t, protocol), Resources: resources})
		s.WaitFor("/v1.0/healthz")
		a := s.Call(http.MethodPost, "/v1.0/publish/bulk/pubsub/t", `[
			{"entryId": "1", "event": "one", "contentType": "text/plain"},
			{"entryId": "2", "event": "two", "contentType": "text/plain"},
			{"entryId": "3", "event": {"three": 3}, "contentType": "application/json"},
			{"entryId": "4", "event": "AP8=", "contentType": "application/octet-stream", "metadata": {"cloudevent.id": "four"}}]`)
		require.Equal(t, http.StatusNoContent, a.Status, a.Body)
		var got []string
		for range 5 {
			d := app.next(t)
			got = append(got, d.data)
			require.Equal(t, d.data == "\x00\xff", d.id == "four")
		}
		require.ElementsMatch(t, []string{"one", "two", "two", `{"three":3}`, "\x00\xff"}, got)
		if strings.Contains(resources, "redis") {
			require.Greater(t, app.largest.Load(), int32(1), "the events came one by one")
		}
		const labels = `{app_id="a",component="pubsub",namespace="",success="true",topic="t"}`
		require.Contains(t, s.metrics(), "dapr_component_pubsub_egress_bulk_count"+labels+" 1\n")
		require.Contains(t, s.metrics(), "dapr_component_pubsub_egress_bulk_event_count"+labels+" 4\n")
	})
}

func TestStreams(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: component("pubsub", "pubsub.in-memory")}) // without an app
	subscribe := func(pubsub, topic string) runtimev1.Dapr_SubscribeTopicEventsAlpha1Client {
		stream, err := s.SubscribeTopicEventsAlpha1(t.Context())
		require.NoError(t, err)
		require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_InitialRequest{
			InitialRequest: &runtimev1.SubscribeTopicEventsRequestInitialAlpha1{PubsubName: pubsub, Topic: topic},
		}}))
		return stream
	}
	for _, tt := range []struct{ pubsub, topic, message string }{
		{"", "t", "pubsubName is required"}, {"pubsub", "", "topic is required"}, {"other", "t", "pubsub other is not found"},
	} {
		_, err := subscribe(tt.pubsub, tt.topic).Recv()
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.Equal(t, tt.message, status.Convert(err).Message())
	}

	stream, other := subscribe("pubsub", "t"), subscribe("pubsub", "t")
	for _, c := range []runtimev1.Dapr_SubscribeTopicEventsAlpha1Client{stream, other} {
		first, err := c.Recv()
		require.NoError(t, err)
		require.NotNil(t, first.GetInitialResponse())
	}
	require.Contains(t, s.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"type":"STREAMING"`)
	require.NoError(t, other.CloseSend())
	_, err := other.Recv()
	require.ErrorIs(t, err, io.EOF)

	var id string
	for _, response := range []runtimev1.TopicEventResponse_TopicEventResponseStatus{
		runtimev1.TopicEventResponse_SUCCESS, runtimev1.TopicEventResponse_RETRY, runtimev1.TopicEventResponse_SUCCESS, runtimev1.TopicEventResponse_DROP,
	} {
		if id == "" {
			_, err := s.PublishEvent(t.Context(), &runtimev1.PublishEventRequest{PubsubName: "pubsub", Topic: "t", Data: []byte("x")})
			require.NoError(t, err)
		}
		in, err := stream.Recv()
		require.NoError(t, err)
		event := in.GetEventMessage()
		require.Equal(t, "x", string(event.GetData()))
		require.True(t, id == "" || id == event.GetId(), "not sent again")
		require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_EventProcessed{
			EventProcessed: &runtimev1.SubscribeTopicEventsRequestProcessedAlpha1{Id: event.GetId(), Status: &runtimev1.TopicEventResponse{Status: response}},
		}}))
		id = ""
		if response == runtimev1.TopicEventResponse_RETRY {
			id = event.GetId()
		}
	}

	s.WaitMetric(`reason="app_dropped",topic="t"} 1`)

	silent, err := s.SubscribeTopicEventsAlpha1(t.Context())
	require.NoError(t, err)
	s.Signal(syscall.SIGTERM) // the open streams do not delay the end
	for _, c := range []runtimev1.Dapr_SubscribeTopicEventsAlpha1Client{stream, silent} {
		_, err = c.Recv()
		require.Equal(t, codes.Unavailable, status.Code(err))
	}
	require.Zero(t, s.Wait())
}
