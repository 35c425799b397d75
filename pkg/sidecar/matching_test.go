package sidecar

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const matchingResources = `
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: r}
spec:
  policies: {retries: {busy: {policy: constant, duration: 1ms, maxRetries: 2, matching: {httpStatusCodes: "429,503"}}}}
  targets: {components: {events: {inbound: {retry: busy}}, web: {outbound: {retry: busy}}}}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec: {type: pubsub.in-memory}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: web}
spec: {type: bindings.http, metadata: [{name: url, value: %q}]}
`

// A path of the app is /KIND/RESPONSE, where the response is an HTTP status or RETRY.
func TestMatchingSeesTheRealStatus(t *testing.T) {
	attempts := map[string]int{"429": 3, "503": 3, "RETRY": 3, "500": 1, "400": 1}
	var subscriptions []map[string]any
	for response := range attempts {
		for _, kind := range []string{"single", "bulk"} {
			subscriptions = append(subscriptions, map[string]any{
				"pubsubname": "events", "topic": kind + response, "route": "/" + kind + "/" + response, "deadLetterTopic": "dead",
				"bulkSubscribe": map[string]any{"enabled": kind == "bulk", "maxMessagesCount": 1},
			})
		}
	}
	subscriptions = append(subscriptions, map[string]any{"pubsubname": "events", "topic": "dead", "route": "/dead/200"})
	var mu sync.Mutex
	calls := make(map[string]int)
	count := func(path string) int {
		mu.Lock()
		defer mu.Unlock()
		return calls[path]
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		calls[r.URL.Path]++
		mu.Unlock()
		response := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
		code, err := strconv.Atoi(response)
		switch {
		case err == nil:
			w.WriteHeader(code)
		case response == "subscribe":
			_ = json.NewEncoder(w).Encode(subscriptions)
		case response == "RETRY": // A bulk response without the entry asks for a retry too.
			fmt.Fprint(w, `{"status": "RETRY", "statuses": []}`)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer server.Close()
	address, err := url.Parse(server.URL)
	require.NoError(t, err)
	r := startSidecar(t, t.TempDir(), map[string]string{"all.yaml": fmt.Sprintf(matchingResources, server.URL)}, "--app-id", "a", "--app-port", address.Port())
	r.waitReady("/v1.0/healthz?events=true")
	for response := range attempts {
		for _, kind := range []string{"single", "bulk"} {
			code, body := r.call("POST", "/v1.0/publish/events/"+kind+response, "{}")
			require.Equal(t, http.StatusNoContent, code, body)
		}
	}
	eventually.True(t, func() bool { return count("/dead/200") == 2*len(attempts) }, "each event is a dead letter")
	for response, want := range attempts {
		require.Equal(t, want, count("/single/"+response), response)
		require.Equal(t, want, count("/bulk/"+response), response)
		if response != "RETRY" {
			r.call("POST", "/v1.0/bindings/web", `{"operation": "post", "metadata": {"path": "/web/`+response+`"}}`)
			require.Equal(t, want, count("/web/"+response), response)
		}
	}
	require.NoError(t, r.stop())
}

// failingSubscriber responds to the events of the topics single and bulk with the code Unknown, as an SDK does if a
// handler throws.
type failingSubscriber struct {
	runtimev1.UnimplementedAppCallbackServer
	single, bulk, dead atomic.Int32
}

func (*failingSubscriber) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: []*runtimev1.TopicSubscription{
		{PubsubName: "events", Topic: "single", DeadLetterTopic: "dead"},
		{PubsubName: "events", Topic: "bulk", DeadLetterTopic: "dead", BulkSubscribe: &runtimev1.BulkSubscribeConfig{Enabled: true, MaxMessagesCount: 1}},
		{PubsubName: "events", Topic: "dead"},
	}}, nil
}

func (s *failingSubscriber) OnTopicEvent(_ context.Context, r *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	if r.GetTopic() == "dead" {
		s.dead.Add(1)
		return new(runtimev1.TopicEventResponse), nil
	}
	s.single.Add(1)
	return nil, status.Error(codes.Unknown, "failed")
}

func (s *failingSubscriber) OnBulkTopicEvent(context.Context, *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	s.bulk.Add(1)
	return nil, status.Error(codes.Unknown, "failed")
}

func TestMatchingSeesTheCodeOfAGRPCApp(t *testing.T) {
	for matching, want := range map[string]int32{
		`httpStatusCodes: "429,503"`:                        3,
		`httpStatusCodes: "429,503", gRPCStatusCodes: "2"`:  3,
		`httpStatusCodes: "500-599", gRPCStatusCodes: "14"`: 1,
	} {
		t.Run(matching, func(t *testing.T) {
			listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
			require.NoError(t, err)
			app, server := new(failingSubscriber), grpc.NewServer()
			runtimev1.RegisterAppCallbackServer(server, app)
			go func() { _ = server.Serve(listener) }() // it fails only after Stop
			defer server.Stop()
			resources := strings.Replace(fmt.Sprintf(matchingResources, "http://localhost"), `httpStatusCodes: "429,503"`, matching, 1)
			port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
			r := startSidecar(t, t.TempDir(), map[string]string{"all.yaml": resources}, "--app-id", "a", "--app-port", port, "--app-protocol", "grpc")
			r.waitReady("/v1.0/healthz?events=true")
			for _, topic := range []string{"single", "bulk"} {
				code, body := r.call("POST", "/v1.0/publish/events/"+topic, "{}")
				require.Equal(t, http.StatusNoContent, code, body)
			}
			eventually.True(t, func() bool { return app.dead.Load() == 2 }, "each event is a dead letter")
			require.Equal(t, want, app.single.Load())
			require.Equal(t, want, app.bulk.Load())
			require.NoError(t, r.stop())
		})
	}
}
