package pubsub

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func TestNonsenseInTheListOfSubscriptions(t *testing.T) {
	for response, want := range map[string]string{
		"hello":                "responded to GET /dapr/subscribe with \\\"text/plain; charset=utf-8\\\", not with a JSON list",
		`{"topic":"t"}`:        "not with a JSON list",
		`["t"]`:                "with a list whose item 1 has a mistake",
		`[{"topic":"t"}]`:      "pubsubname: missing",
		`[{"pubsubname":"p"}]`: "topic: missing",
		`[{"pubsubname":"p","topic":"t","routes":{"rules":[{"match":"a =","path":"/"}]}}]`: "column 3 of",
	} {
		t.Run(response, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, response) }))
			defer server.Close()
			address, err := url.Parse(server.URL)
			require.NoError(t, err)
			port, err := strconv.Atoi(address.Port())
			require.NoError(t, err)
			channel, err := app.New(app.Options{Port: port})
			require.NoError(t, err)
			var log lockedbuffer.Buffer
			b := New(Options{AppID: "app1", App: channel, Log: telemetry.NewLogger(&log, telemetry.LogOptions{}), Metrics: telemetry.NewMetrics("app1")})
			listOnce(t, b)
			require.Contains(t, log.String(), want)
			byTopic, _ := b.subscriptions.Of("p")
			require.Empty(t, byTopic)
		})
	}
}

// listOnce asks the block's app for its subscriptions.
func listOnce(t *testing.T, b *Block) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	b.followList(ctx, stop)
}

// listingApp is a gRPC app that subscribes without a route.
type listingApp struct {
	runtimev1.UnimplementedAppCallbackServer
}

func (listingApp) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: []*runtimev1.TopicSubscription{{PubsubName: "bus", Topic: "dead"}}}, nil
}

func TestAGRPCSubscriptionWithoutARouteGetsAllEvents(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	runtimev1.RegisterAppCallbackServer(server, listingApp{})
	go server.Serve(l)
	defer server.Stop()
	channel, err := app.New(app.Options{Protocol: app.GRPC, Port: l.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	defer channel.Close()
	b := New(Options{AppID: "app1", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1"), App: channel})
	listOnce(t, b)
	listed, _ := b.subscriptions.Of("bus")
	r, err := listed["dead"].Route(t.Context(), new(envelope.CloudEvent), nil)
	require.NoError(t, err)
	require.Empty(t, r.Path)
}
