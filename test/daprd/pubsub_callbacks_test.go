package daprd

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// alpha has only the older name of the bulk callback, like the SDK for Node.js.
type alpha struct {
	runtimev1.UnimplementedAppCallbackAlphaServer
	app *subscriber
}

func (a alpha) OnBulkTopicEventAlpha1(ctx context.Context, in *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	return a.app.OnBulkTopicEvent(ctx, in)
}

// runWithout starts a gRPC app that responds with Unimplemented to the methods for which missing is true.
func (a *subscriber) runWithout(t *testing.T, missing func(method string) bool) (flags []string) {
	t.Helper()
	a.events = make(chan delivery, 1000)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, in any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if missing(info.FullMethod) {
			return nil, status.Error(codes.Unimplemented, "no such method")
		}
		return handle(ctx, in)
	}))
	runtimev1.RegisterAppCallbackServer(s, a)
	runtimev1.RegisterAppCallbackAlphaServer(s, alpha{app: a})
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return []string{"--app-protocol", "grpc", "--app-port", portOf(l.Addr().String())}
}

func bulkTopic(name string) *runtimev1.TopicSubscription {
	s := topic(name)
	s.BulkSubscribe = &runtimev1.BulkSubscribeConfig{Enabled: true, MaxAwaitDurationMs: 1}
	return s
}

func TestOlderNameOfTheBulkCallback(t *testing.T) {
	t.Parallel()
	app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{bulkTopic("t")}}
	var missing atomic.Value
	var refused atomic.Int32
	s := start(t, "a", rig.Given{Resources: component("pubsub", "pubsub.in-memory", "concurrencyMode=single"), Args: app.runWithout(t, func(method string) bool {
		if method == missing.Load() {
			refused.Add(1)
		}
		return method == missing.Load()
	})})
	s.WaitFor("/v1.0/healthz")
	// Then the app is replaced by one with only the current name.
	for i, method := range []string{runtimev1.AppCallback_OnBulkTopicEvent_FullMethodName, runtimev1.AppCallbackAlpha_OnBulkTopicEventAlpha1_FullMethodName} {
		missing.Store(method)
		for _, data := range []string{"1", "2", "3"} {
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", data).Status)
			require.Equal(t, data, app.next(t).data)
		}
		require.EqualValues(t, i+1, refused.Load(), "the sidecar remembers the response")
	}
}

func TestUnimplementedAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	single, bulk := topic("single"), bulkTopic("bulk")
	single.DeadLetterTopic, bulk.DeadLetterTopic = "dead", "dead"
	app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{single, bulk}}
	var implemented atomic.Bool
	s := start(t, "a", rig.Given{Resources: component("pubsub", "pubsub.in-memory"), Args: app.runWithout(t, func(method string) bool {
		return method != runtimev1.AppCallback_ListTopicSubscriptions_FullMethodName && !implemented.Load()
	})})
	s.WaitFor("/v1.0/healthz")
	for _, name := range []string{"single", "bulk"} {
		require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/"+name, name).Status)
	}
	s.WaitLog("does not implement OnTopicEvent")
	s.WaitLog("does not implement OnBulkTopicEvent or OnBulkTopicEventAlpha1")
	implemented.Store(true)
	require.ElementsMatch(t, []string{"single", "bulk"}, []string{app.next(t).data, app.next(t).data})
}

func TestEventsKeepTopicBytesAndBaggage(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"http", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			all, raw := topic("sensor.*"), topic("raw.*")
			raw.Metadata = map[string]string{"rawPayload": "true"}
			app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{all, raw}}
			s := start(t, "a", rig.Given{Args: app.run(t, protocol), Resources: component("pubsub", "pubsub.in-memory") +
				component("store", "state.in-memory", "outboxPublishPubsub=pubsub", "outboxPublishTopic=sensor.outbox")})
			s.WaitFor("/v1.0/healthz")
			const data, baggage = "\x08\x96\x01\xff", "tenant=blue"
			check := func(topic string) {
				t.Helper()
				d := app.next(t)
				if protocol == "grpc" { // the SDKs find the handler by the wildcard
					family, _, _ := strings.Cut(topic, ".")
					require.Equal(t, family+".*", d.topic)
					d.topic = d.header.Get("Topic")
				}
				require.Equal(t, []string{topic, data, baggage}, []string{d.topic, d.data, d.header.Get("Baggage")})
			}
			ctx := metadata.AppendToOutgoingContext(t.Context(), "baggage", baggage)
			for name, rawPayload := range map[string]string{"sensor.kitchen": "false", "raw.kitchen": "true"} {
				a := s.Call(http.MethodPost, "/v1.0/publish/pubsub/"+name+"?metadata.rawPayload="+rawPayload, data, "Content-Type: image/png", "baggage: "+baggage)
				require.Equal(t, http.StatusNoContent, a.Status, a.Body)
				check(name)
				_, err := s.PublishEvent(ctx, &runtimev1.PublishEventRequest{
					PubsubName: "pubsub", Topic: name, Data: []byte(data), DataContentType: "application/x-protobuf", Metadata: map[string]string{"rawPayload": rawPayload},
				})
				require.NoError(t, err)
				check(name)
			}
			_, err := s.ExecuteStateTransaction(ctx, &runtimev1.ExecuteStateTransactionRequest{StoreName: "store", Operations: []*runtimev1.TransactionalStateOperation{
				{OperationType: "upsert", Request: &commonv1.StateItem{Key: "k", Value: []byte(data)}},
			}})
			require.NoError(t, err)
			check("sensor.outbox")
		})
	}
}
