package join_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// delivery is an event that an app has received.
type delivery struct{ path, data, baggage string }

// subscriber is an app that receives events with text, over HTTP or gRPC.
type subscriber struct {
	runtimev1.UnimplementedAppCallbackServer
	// response returns the status of an event. Nil means success.
	respond func(delivery) string
	// failure is the error with which a gRPC app responds to each request.
	failure error
	events  chan delivery
	// batch is the number of events in the last request of a bulk subscription.
	batch atomic.Int32
}

// subscription returns the YAML of a subscription whose path is the topic. more has further fields of its spec.
func subscription(pubsub, topic string, more ...string) string {
	return fmt.Sprintf("---\napiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: %[2]s}\nspec: {pubsubname: %[1]s, topic: %[2]s, routes: {default: /%[2]s}, %[3]s}\n",
		pubsub, topic, strings.Join(more, ", "))
}

// serve runs the app and returns its port.
func (a *subscriber) serve(t *testing.T, protocol string) string {
	t.Helper()
	a.events = make(chan delivery, 1000)
	if protocol == "http" {
		return httpApp(t, a.ServeHTTP)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer()
	runtimev1.RegisterAppCallbackServer(s, a)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return portOf(l.Addr().String())
}

// deploy runs the app with a sidecar that accepts sessions, and waits for its subscriptions.
func (a *subscriber) deploy(t *testing.T, protocol, resources string, args ...string) *sidecar {
	t.Helper()
	g := rig.Given{Env: []string{joinable}, Resources: resources, Args: append(args, "--app-protocol", protocol, "--app-port", a.serve(t, protocol))}
	if protocol == "grpc" { // the mark must travel with and without tracing
		g.Config = configuration(`  tracing: {samplingRate: "1", stdout: true}`)
	}
	s := start(t, "shop", g)
	s.WaitFor("/v1.0/healthz")
	return s
}

// join runs the app as that of a session.
func (a *subscriber) join(t *testing.T, s *sidecar, name, protocol string) *laptop {
	t.Helper()
	return s.joinWith(hello(name, protocol), a.serve(t, protocol))
}

// gets waits for events with this data at the path, in any order.
func (a *subscriber) gets(t *testing.T, path string, data ...string) {
	t.Helper()
	var got []string
	for range data {
		d := rig.Next(t, a.events)
		require.Equal(t, path, d.path, d.data)
		got = append(got, d.data)
	}
	require.ElementsMatch(t, data, got)
}

func (a *subscriber) receive(d delivery) string {
	a.events <- d
	if a.respond == nil {
		return "SUCCESS"
	}
	return a.respond(d)
}

func (a *subscriber) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Data    string
		Entries []struct {
			EntryID string
			Event   struct{ Data string }
		}
	}
	if r.Method != http.MethodPost || json.NewDecoder(r.Body).Decode(&body) != nil {
		http.NotFound(w, r)
		return
	}
	if body.Entries == nil {
		fmt.Fprintf(w, `{"status":%q}`, a.receive(delivery{r.URL.Path, body.Data, r.Header.Get("Baggage")}))
		return
	}
	a.batch.Store(int32(len(body.Entries)))
	var statuses []string
	for _, e := range body.Entries {
		statuses = append(statuses, fmt.Sprintf(`{"entryId":%q,"status":%q}`, e.EntryID, a.receive(delivery{path: r.URL.Path, data: e.Event.Data})))
	}
	fmt.Fprintf(w, `{"statuses":[%s]}`, strings.Join(statuses, ","))
}

func statusOf(name string) runtimev1.TopicEventResponse_TopicEventResponseStatus {
	return runtimev1.TopicEventResponse_TopicEventResponseStatus(runtimev1.TopicEventResponse_TopicEventResponseStatus_value[name])
}

func (a *subscriber) OnTopicEvent(ctx context.Context, in *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	baggage := strings.Join(metadata.ValueFromIncomingContext(ctx, "baggage"), ",")
	return &runtimev1.TopicEventResponse{Status: statusOf(a.receive(delivery{in.GetPath(), string(in.GetData()), baggage}))}, a.failure
}

func (a *subscriber) OnBulkTopicEvent(_ context.Context, in *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	a.batch.Store(int32(len(in.GetEntries())))
	out := new(runtimev1.TopicEventBulkResponse)
	for _, e := range in.GetEntries() {
		status := a.receive(delivery{path: in.GetPath(), data: string(e.GetCloudEvent().GetData())})
		out.Statuses = append(out.Statuses, &runtimev1.TopicEventBulkResponseEntry{EntryId: e.GetEntryId(), Status: statusOf(status)})
	}
	return out, a.failure
}
