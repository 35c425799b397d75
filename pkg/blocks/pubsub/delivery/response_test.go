package delivery

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// deadLetterOf sends an event to an app that fails it, and returns what the dead letter says, and the log.
func deadLetterOf(t *testing.T, protocol app.Protocol, l net.Listener, bulk bool) (topicapi.Origin, string) {
	t.Helper()
	channel, err := app.New(app.Options{Protocol: protocol, Port: l.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	defer channel.Close()
	var log lockedbuffer.Buffer
	mgr := managerWith(Options{App: channel}, telemetry.NewLogger(&log, telemetry.LogOptions{}))
	spec := resource.SubscriptionSpec{PubsubName: "p", Topic: "t", DeadLetterTopic: "dead", Routes: resource.Routes{Default: "/t"}}
	spec.BulkSubscribe.Enabled, spec.BulkSubscribe.MaxMessagesCount = bulk, 1
	s, err := subscription.New(spec, subscription.Programmatic) // so that a 404 is a verdict
	require.NoError(t, err)
	f, br := new(recordingDriver), plain()
	br.PublishTarget, br.PubSub = new(outbound.Target), struct {
		*recordingDriver
		broker.Inspector
	}{recordingDriver: f}
	require.True(t, handle(t.Context(), t, mgr.newAppConsumer(br, s), `{"id":"1"}`))
	require.Len(t, f.published, 1)
	header := http.Header{}
	app.SetHeader(header, envelope.OriginKey, f.published[0].Metadata[envelope.OriginKey])
	require.NotEmpty(t, header, "a subscriber of the dead-letter topic gets the origin")
	return envelope.OriginOf(f.published[0].Metadata).Describe(), log.String()
}

func TestADeadLetterHasTheStartOfAnHTTPResponse(t *testing.T) {
	for name, tt := range map[string]struct {
		status         int
		body, response string
		endless        bool
	}{
		"short":        {status: 500, body: "<b>no stock</b>\né\n", response: "<b>no stock</b>\né"},
		"no route":     {status: 404, body: "no stock route", response: "no stock route"},
		"empty":        {status: 503},
		"long":         {status: 500, body: "x" + strings.Repeat("é", 1<<20), response: "x" + strings.Repeat("é", maxKeptResponse/2-1) + "\uFFFD"},
		"never ending": {status: 500, body: "no stock", response: "no stock", endless: true},
		"retry":        {status: 200, body: `{"status":"RETRY","why":"no stock"}`, response: `{"status":"RETRY","why":"no stock"}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				w.WriteHeader(tt.status)
				_, _ = io.WriteString(w, tt.body)
				if tt.endless {
					_ = http.NewResponseController(w).Flush()
					<-r.Context().Done()
				}
			}))
			defer server.Close()
			for _, bulk := range []bool{false, true} {
				origin, log := deadLetterOf(t, app.HTTP, server.Listener, bulk)
				require.Equal(t, tt.response, origin.Answer, "bulk: %v", bulk)
				require.Contains(t, log, "dead-letter topic")
				require.NotContains(t, origin.Reason+log, "no stock")
			}
		})
	}
}

func TestADeadLetterHasTheStartOfAGRPCResponse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer(grpc.UnaryInterceptor(func(context.Context, any, *grpc.UnaryServerInfo, grpc.UnaryHandler) (any, error) {
		return nil, status.Error(codes.Internal, "no stock"+strings.Repeat("!", 2000))
	}))
	runtimev1.RegisterAppCallbackServer(server, runtimev1.UnimplementedAppCallbackServer{})
	go server.Serve(l)
	defer server.Stop()
	for _, bulk := range []bool{false, true} {
		origin, _ := deadLetterOf(t, app.GRPC, l, bulk)
		require.Contains(t, origin.Summary(), "Internal desc = no stock!")
		require.Len(t, origin.Summary(), 500)
	}
}
