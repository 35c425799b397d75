package delivery

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// offer passes an event that has failed some times to the consumer, as a broker that can redeliver it. It returns what
// the consumer has told the broker.
func offer(t *testing.T, c *Consumer, data string, failures int) (result string) {
	t.Helper()
	c.broker.Redelivery = broker.Counted
	e, err := c.newEvent(&broker.Delivery{
		NewMessage: &contrib.NewMessage{Data: []byte(data)}, Failures: failures,
		Acknowledge: func() error { result = "acknowledged"; return nil },
		Postpone:    func(time.Duration) error { result = "postponed"; return nil },
	})
	require.NoError(t, err)
	e.process(t.Context())
	return result
}

const wanted, unwanted = `{"id":"1","data":"wanted"}`, `{"id":"2","data":"gone"}`

// pickyApp has the route /orders, which drops some events with 404. It has a page for GET /pages.
func pickyApp(t *testing.T) *app.Channel {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /pages", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("OPTIONS /cors", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /cors", http.NotFound)
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "gone") {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		_, entry, _ := strings.Cut(string(body), `"entryId":"`)
		fmt.Fprintf(w, `{"statuses":[{"entryId":"%.36s","status":"SUCCESS"}]}`, entry)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	return channel
}

func consumerOf(t *testing.T, l *ledger, path, deadLetterTopic string, bulk bool) *Consumer {
	t.Helper()
	spec := resource.SubscriptionSpec{Routes: resource.Routes{Default: path}, DeadLetterTopic: deadLetterTopic}
	spec.BulkSubscribe.Enabled = bulk
	spec.BulkSubscribe.MaxMessagesCount = 1
	return l.newAppConsumer(l.broker, subscribed(t, spec))
}

func TestEventWaitsForAVersionWithItsRoute(t *testing.T) {
	for _, bulk := range []bool{false, true} {
		for _, path := range []string{"/refunds", "/pages"} {
			l := newLedger(t, Options{App: pickyApp(t)}, nil)
			c := consumerOf(t, l, path, "dead", bulk)
			for failures := range 100 {
				require.Equal(t, "postponed", offer(t, c, wanted, failures))
			}
			require.Empty(t, l.driver.published)
			require.Regexp(t, "warn.*event waits for a version.*POST "+path+" responded with 40[45]", l.log.String())
			require.Less(t, strings.Count(l.log.String(), "event waits"), 30, "the log has a limit")
		}
	}
}

func TestOthersPassAFirstEventThatTheAppDropsWith404(t *testing.T) {
	for _, bulk := range []bool{false, true} {
		channel := pickyApp(t)
		l := newLedger(t, Options{App: channel}, nil)
		c := consumerOf(t, l, "/orders", "", bulk)
		require.Equal(t, "postponed", offer(t, c, unwanted, 0))
		require.Equal(t, "acknowledged", offer(t, c, wanted, 0))
		require.Equal(t, "acknowledged", offer(t, c, unwanted, 1))
		require.Equal(t, 1, l.drops(events.RouteNotFound))

		channel.NoteRestart()
		require.Equal(t, "postponed", offer(t, c, unwanted, 0), "the new process may be an older version")
	}
}

func TestAppIsAskedForItsRouteIfNoEventCanPass(t *testing.T) {
	for path, want := range map[string]string{"/orders": "acknowledged", "/refunds": "postponed", "/pages": "postponed", "/cors": "postponed"} {
		l := newLedger(t, Options{App: pickyApp(t)}, nil)
		l.broker.Window = 1 // as with Kafka
		c := consumerOf(t, l, path, "", false)
		require.Equal(t, "postponed", offer(t, c, unwanted, 0), path)
		require.Equal(t, want, offer(t, c, unwanted, askAfter), path)
	}
}

func TestEventWaitsForAGRPCAppWithItsTopic(t *testing.T) {
	for _, tt := range []struct {
		code   codes.Code
		listed string
		want   string
	}{
		{codes.Unimplemented, "t", "postponed"},
		{codes.NotFound, "t", "postponed"},
		{codes.Unknown, "other", "postponed"},
		{codes.Unknown, "t", "acknowledged"},
		{codes.Internal, "other", "acknowledged"},
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		server := grpc.NewServer(grpc.UnaryInterceptor(func(_ context.Context, _ any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
			if info.FullMethod != runtimev1.AppCallback_ListTopicSubscriptions_FullMethodName {
				return nil, status.Error(tt.code, "no")
			}
			return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: []*runtimev1.TopicSubscription{{PubsubName: "pubsub", Topic: tt.listed}}}, nil
		}))
		runtimev1.RegisterAppCallbackServer(server, runtimev1.UnimplementedAppCallbackServer{})
		go server.Serve(listener)
		t.Cleanup(server.Stop)
		channel, err := app.New(app.Options{Protocol: app.GRPC, Port: listener.Addr().(*net.TCPAddr).Port})
		require.NoError(t, err)
		t.Cleanup(func() { channel.Close() })
		for _, bulk := range []bool{false, true} {
			l := newLedger(t, Options{App: channel}, nil)
			require.Equal(t, tt.want, offer(t, consumerOf(t, l, "/orders", "dead", bulk), wanted, 0), "%+v", tt)
		}
	}
}
