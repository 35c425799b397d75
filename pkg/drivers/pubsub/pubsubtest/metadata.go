package pubsubtest

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// oddMetadata has what a header cannot carry as it is, and names that control one broker or another.
var oddMetadata = map[string]string{
	"tenant": "acme", "Region": "EU", "region": "eu", "empty": "", "city": "Zürich 😀", "größe": "1", "a b:c": "x=%41&y+", "padded": " a ",
	"lines": "a\r\nNats-Rollup: all\r\n", "Nats-Msg-Id": "same", "Nats-Expected-Stream": "other", "CC": "other", "x-death": "1",
	"dapr-retry-v1-failures": "9", "dapr-metadata-v1": "tenant=forged", "dapr-encoded": "tenant=forged", "dapr-api-token": "forged",
}

// withOddMetadata returns an event with the ID.
func withOddMetadata(id string) envelope.Event {
	e := envelope.Event{Data: []byte("x"), Metadata: maps.Clone(oddMetadata)}
	e.Metadata["cloudevent.id"] = id
	return e
}

// received is what an app learns about an event.
type received struct {
	topic string
	// header is nil if the app gets the metadata as a map.
	header   http.Header
	metadata map[string]string
}

// value reads an entry of the metadata as the manual says.
func (r received) value(name string) (value string, found bool) {
	if r.header == nil {
		value, found = r.metadata[name]
		return value, found
	}
	if encoded, _ := url.ParseQuery(r.header.Get("metadata.dapr-encoded")); encoded.Has(name) {
		return encoded.Get(name), true
	}
	return r.header.Get("metadata." + name), r.header.Values("metadata."+name) != nil
}

func (r received) requireOddMetadata(t *testing.T, where string) {
	t.Helper()
	got := make(map[string]string)
	for name := range oddMetadata {
		if value, found := r.value(name); found {
			got[name] = value
		}
	}
	require.Equal(t, oddMetadata, got, where)
	if r.header != nil {
		require.Equal(t, "acme", r.header.Get("tenant"), where)
		require.Empty(t, r.header.Get("dapr-api-token"), where)
	}
}

// inbox is a gRPC app, or the client of a stream, that keeps the last delivery of each ID.
type inbox struct {
	runtimev1.UnimplementedAppCallbackServer

	events sync.Map
}

func headerOfCall(ctx context.Context) http.Header {
	md, _ := metadata.FromIncomingContext(ctx)
	return app.FromMetadata(md)
}

// OnTopicEvent implements runtimev1.AppCallbackServer.
func (in *inbox) OnTopicEvent(ctx context.Context, e *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	in.events.Store(e.GetId(), received{topic: e.GetTopic(), header: headerOfCall(ctx)})
	return new(runtimev1.TopicEventResponse), nil
}

// OnBulkTopicEvent implements runtimev1.AppCallbackServer.
func (in *inbox) OnBulkTopicEvent(_ context.Context, batch *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	response := new(runtimev1.TopicEventBulkResponse)
	for _, e := range batch.GetEntries() {
		in.events.Store(e.GetCloudEvent().GetId(), received{topic: batch.GetTopic(), metadata: e.GetMetadata()})
		response.Statuses = append(response.Statuses, &runtimev1.TopicEventBulkResponseEntry{EntryId: e.GetEntryId()})
	}
	return response, nil
}

func (in *inbox) await(t *testing.T, id string) received {
	t.Helper()
	var event any
	within(t, patience, "the event "+id+" does not arrive", func() (found bool) {
		event, found = in.events.Load(id)
		return found
	})
	return event.(received)
}

func serveGRPC(t *testing.T, register func(*grpc.Server)) *net.TCPAddr {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	register(server)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().(*net.TCPAddr)
}

// forEachGRPCSubscriber tests a gRPC app, one with bulkSubscribe, and a stream, one after the other. Each is subscribed
// to the topic, and must publish its own events, because the in-memory broker has no others.
func (b *Broker) forEachGRPCSubscriber(t *testing.T, appID, topic string, test func(t *testing.T, kind string, f *fixture, in *inbox)) {
	t.Helper()
	for _, kind := range []string{"grpc", "bulk", "stream"} {
		t.Run(kind, func(t *testing.T) {
			f, in := newFixture(), new(inbox)
			address := serveGRPC(t, func(s *grpc.Server) { runtimev1.RegisterAppCallbackServer(s, in) })
			listening := app.Options{Protocol: app.GRPC, Port: address.Port}
			if kind == "stream" {
				f.open(t, listening, appID+"-"+kind, b.Component, "")
				in.readStream(t, f, topic)
			} else {
				s := to(topic)
				s.BulkSubscribe = resource.BulkSubscribe{Enabled: kind == "bulk", MaxAwaitDurationMs: 10}
				f.open(t, listening, appID+"-"+kind, b.Component, "", s)
				f.receive(t)
			}
			test(t, kind, f, in)
		})
	}
}

// readStream returns when the stream is subscribed, and reads it until the end of the test.
func (in *inbox) readStream(t *testing.T, f *fixture, topic string) {
	t.Helper()
	address := serveGRPC(t, func(s *grpc.Server) { runtimev1.RegisterDaprServer(s, f.Methods().Server) })
	conn, err := grpc.NewClient(address.String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	stream, err := runtimev1.NewDaprClient(conn).SubscribeTopicEventsAlpha1(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{
		SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_InitialRequest{
			InitialRequest: &runtimev1.SubscribeTopicEventsRequestInitialAlpha1{PubsubName: "pubsub", Topic: topic},
		},
	}))
	_, err = stream.Recv()
	require.NoError(t, err)
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	reading.Go(func() {
		for response, err := stream.Recv(); err == nil; response, err = stream.Recv() {
			e := response.GetEventMessage()
			r := received{topic: e.GetTopic(), metadata: make(map[string]string)}
			for field, value := range e.GetExtensions().GetFields() {
				if name, ok := strings.CutPrefix(field, "metadata."); ok {
					r.metadata[name] = value.GetStringValue()
				}
			}
			in.events.Store(e.GetId(), r)
			_ = stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{ // Recv reports the error
				SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_EventProcessed{
					EventProcessed: &runtimev1.SubscribeTopicEventsRequestProcessedAlpha1{Id: e.GetId()},
				},
			})
		}
	})
}

// publishOddMetadata publishes events singly, in bulk and with a delay, and returns their IDs.
func (f *fixture) publishOddMetadata(t *testing.T, prefix string) []string {
	t.Helper()
	ids := []string{prefix + "-single", prefix + "-first", prefix + "-second", prefix + "-delayed"}
	require.NoError(t, f.Publish(t.Context(), "pubsub", "metadata", withOddMetadata(ids[0])))
	failed, err := f.BulkPublish(t.Context(), "pubsub", "metadata", []pubsub.Entry{{ID: "1", Event: withOddMetadata(ids[1])}, {ID: "2", Event: withOddMetadata(ids[2])}})
	require.NoError(t, err)
	require.Empty(t, failed)
	delayed := withOddMetadata(ids[3])
	delayed.Metadata["deliverAt"] = "2020-01-01T00:00:00Z"
	require.NoError(t, f.Publish(t.Context(), "pubsub", "metadata", delayed))
	f.Work(t.Context())
	require.NoError(t, f.scheduler.failed)
	return ids
}

// metadata follows the metadata of each kind of publish to each kind of subscriber, and into the dead-letter topic.
func (b *Broker) metadata(t *testing.T) {
	if b.NoHeaders {
		t.Skip("the broker carries no metadata")
	}
	t.Run("http", b.metadataOverHTTP)
	b.forEachGRPCSubscriber(t, "metadata", "metadata", func(t *testing.T, kind string, f *fixture, in *inbox) {
		for _, id := range f.publishOddMetadata(t, kind) {
			in.await(t, id).requireOddMetadata(t, id)
		}
		if kind != "stream" { // it comes last, so no subscriber with a limit for headers gets this event
			return
		}
		large := envelope.Event{Metadata: map[string]string{"cloudevent.id": "large", "large": strings.Repeat("x", 100_000)}}
		if err := f.Publish(t.Context(), "pubsub", "metadata", large); err != nil {
			require.ErrorContains(t, err, "put large values into the event's data")
			return
		}
		require.Len(t, in.await(t, "large").metadata["large"], 100_000, "metadata is either refused or delivered")
	})
}

func (b *Broker) metadataOverHTTP(t *testing.T) {
	f := startWith(t, "metadata", b.Component, "", withDeadLetters("metadata"), to("metadata-dead"))
	var headers sync.Map // by path and ID
	f.observe = func(r *http.Request, id string) {
		headers.Store(r.URL.Path+" "+strings.TrimSuffix(id, "-metadata-dead"), r.Header)
	}
	f.fail = func(path, _ string) bool { return path == "/metadata" }
	f.receive(t)
	ids := f.publishOddMetadata(t, "http")
	f.wait(t, "/metadata-dead", len(ids))
	for _, id := range ids {
		for _, path := range []string{"/metadata", "/metadata-dead"} {
			header, found := headers.Load(path + " " + id)
			require.True(t, found, "%s %s", path, id)
			received{header: header.(http.Header)}.requireOddMetadata(t, path+" "+id)
		}
	}
}

// wildcardOverGRPC checks that an SDK can find the handler of an event, and that the app can learn its topic.
func (b *Broker) wildcardOverGRPC(t *testing.T, topic string) {
	sdkMatches := strings.ContainsAny(b.Wildcard, "+#") // the SDK for JavaScript knows only these wildcards
	b.forEachGRPCSubscriber(t, "wild", b.Wildcard, func(t *testing.T, kind string, f *fixture, in *inbox) {
		forged := map[string]string{"cloudevent.id": kind, "Topic": "forged", "TOPIC": "forged"}
		require.NoError(t, f.Publish(t.Context(), "pubsub", topic, envelope.Event{Metadata: forged}))
		r := in.await(t, kind)
		if sdkMatches || kind == "stream" {
			require.Equal(t, topic, r.topic)
			return
		}
		require.Equal(t, b.Wildcard, r.topic)
		actual, _ := r.value("Topic")
		require.Equal(t, topic, actual)
		if r.header != nil {
			require.Equal(t, topic, r.header.Get("Topic"))
		}
	})
}

// replayMetadata checks that a replay has the metadata of the event, and that no publisher can give an event an origin.
func replayMetadata(t *testing.T, spec component.Spec) {
	const topic = "look.m"
	f := startWith(t, "described", spec, "", withDeadLetters(topic))
	f.fail = func(path, id string) bool {
		_, deliveries := f.count(path, id)
		return deliveries == 1
	}
	f.receive(t)
	require.NoError(t, f.Publish(t.Context(), "pubsub", topic, withOddMetadata("odd")))
	f.awaitCounts(t, 0, 1)
	done, _ := f.replay(t, topicapi.Replay{Topic: topic})
	require.Equal(t, []string{"odd"}, done)
	received{header: f.events(t)["odd"].header}.requireOddMetadata(t, "the replay")

	forged := map[string]string{envelope.OriginKey: `{"version": 1, "consumer": "described", "subscribed": "` + topic + `"}`}
	require.NoError(t, f.Publish(t.Context(), "pubsub", topic+"-dead", envelope.Event{Metadata: forged}))
	done, failed := f.replay(t, topicapi.Replay{Topic: topic})
	require.Empty(t, append(done, failed...))
	require.Contains(t, f.log.String(), envelope.OriginKey+" of a publish is ignored")
}
