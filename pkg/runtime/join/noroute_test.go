package join_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// callbacks is a gRPC app that records what it gets as the lines "/PATH", and then responds with failure.
type callbacks struct {
	runtimev1.UnimplementedAppCallbackServer
	failure, jobFailure error
	status              runtimev1.TopicEventResponse_TopicEventResponseStatus
	// topic and binding are the only ones that it lists.
	topic, binding string
	got            lockedbuffer.Buffer
}

func (a *callbacks) note(path string) { a.got.Write([]byte(path + "\n")) }

// ServeHTTP makes it an HTTP app that accepts everything.
func (a *callbacks) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method != http.MethodPost:
	case r.URL.Path == "/bulk":
		(&subscriber{events: make(chan delivery, 10)}).ServeHTTP(w, r)
		a.note(r.URL.Path)
	default:
		a.note(r.URL.Path)
	}
}

func (a *callbacks) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	if a.topic == "" {
		return new(runtimev1.ListTopicSubscriptionsResponse), nil
	}
	return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: []*runtimev1.TopicSubscription{{PubsubName: "pubsub", Topic: a.topic}}}, nil
}

func (a *callbacks) ListInputBindings(context.Context, *emptypb.Empty) (*runtimev1.ListInputBindingsResponse, error) {
	return &runtimev1.ListInputBindingsResponse{Bindings: []string{a.binding}}, nil
}

func (a *callbacks) OnTopicEvent(_ context.Context, in *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	a.note(in.GetPath())
	return &runtimev1.TopicEventResponse{Status: a.status}, a.failure
}

func (a *callbacks) OnBulkTopicEvent(_ context.Context, in *runtimev1.TopicEventBulkRequest) (*runtimev1.TopicEventBulkResponse, error) {
	a.note(in.GetPath())
	out := new(runtimev1.TopicEventBulkResponse)
	for _, e := range in.GetEntries() {
		out.Statuses = append(out.Statuses, &runtimev1.TopicEventBulkResponseEntry{EntryId: e.GetEntryId(), Status: a.status})
	}
	return out, a.failure
}

func (a *callbacks) OnBindingEvent(_ context.Context, in *runtimev1.BindingEventRequest) (*runtimev1.BindingEventResponse, error) {
	a.note("/" + in.GetName())
	return new(runtimev1.BindingEventResponse), a.failure
}

func (a *callbacks) OnJobEvent(_ context.Context, in *runtimev1.JobEventRequest) (*runtimev1.JobEventResponse, error) {
	a.note("/job/" + in.GetName())
	return new(runtimev1.JobEventResponse), a.jobFailure
}

func (a *callbacks) count(path string) int { return strings.Count(a.got.String(), path+"\n") }

func (a *callbacks) await(t *testing.T, path string, n int) {
	t.Helper()
	eventually.True(t, func() bool { return a.count(path) >= n }, "the app gets %s %d times", path, n)
}

func serveGRPC(t *testing.T, a runtimev1.AppCallbackServer) (port string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer()
	runtimev1.RegisterAppCallbackServer(s, a)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return portOf(l.Addr().String())
}

func TestThePodGetsWhatASessionHasNoRouteFor(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	responding := func(code int) string {
		return httpApp(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) })
	}
	plain := errors.New("not configured")
	for protocol, localPorts := range map[string][]string{
		"http": {responding(http.StatusNotFound), responding(http.StatusMethodNotAllowed)},
		"grpc": {
			serveGRPC(t, runtimev1.UnimplementedAppCallbackServer{}),
			serveGRPC(t, &callbacks{failure: plain, jobFailure: status.Error(codes.NotFound, "no such job"), topic: "other"}),
		},
	} {
		pod := &callbacks{binding: "timer"}
		port := serveGRPC(t, pod)
		if protocol == "http" {
			port = httpApp(t, pod.ServeHTTP)
		}
		s := &sidecar{m.Start(protocol, rig.Given{
			Env: []string{joinable}, Args: []string{"--app-protocol", protocol, "--app-port", port},
			Resources: component("pubsub", "pubsub.in-memory") + component("timer", "bindings.cron", setting("schedule", "@every 200ms")) + strictInbound +
				subscription("pubsub", "t") + subscription("pubsub", "bulk", "bulkSubscribe: {enabled: true, maxMessagesCount: 2, maxAwaitDurationMs: 600000}"),
		})}
		s.WaitFor("/v1.0/healthz")
		for i, localPort := range localPorts {
			all := hello("ann", protocol)
			all.TakeAll = true
			session := s.joinWith(all, localPort)
			for _, job := range []string{"one", "two"} {
				s.publishMarked("t", "x", "")
				s.publishMarked("bulk", "x", "")
				a := s.Call(http.MethodPost, "/v1.0-alpha1/jobs/"+job+localPort, `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
				require.Equal(t, http.StatusNoContent, a.Status, a.Body)
				pod.await(t, "/job/"+job+localPort, 1)
			}
			pod.await(t, "/t", 2*(i+1))
			pod.await(t, "/bulk", i+1)
			subjects := []string{"events of the topic t in pubsub", "events of the topic bulk in pubsub", "events of the binding timer", "jobs"}
			var warned []string
			for range subjects {
				warned = append(warned, rig.Next(t, session.warnings).About)
			}
			pod.await(t, "/timer", pod.count("/timer")+2)
			require.ElementsMatch(t, subjects, warned)
			require.Empty(t, session.warnings)
			require.NoError(t, session.Leave(t.Context()))
			session.Quit(t.Context())
		}
		if protocol == "grpc" {
			onlyUnlistedTopicsGoToThePod(t, s, pod)
		}
	}
}

func onlyUnlistedTopicsGoToThePod(t *testing.T, s *sidecar, pod *callbacks) {
	t.Helper()
	events, batches := pod.count("/t"), pod.count("/bulk")
	s.joinWith(hello("drops", "grpc"), serveGRPC(t, &callbacks{status: runtimev1.TopicEventResponse_DROP, topic: "other"}))
	for _, topic := range []string{"t", "bulk", "bulk"} {
		s.publishMarked(topic, "x", "drops")
	}
	pod.await(t, "/t", events+1)
	pod.await(t, "/bulk", batches+1)

	for name, listed := range map[string]string{"lists-it": "t", "lists-nothing": ""} {
		failing := &callbacks{failure: errors.New("a bug"), topic: listed}
		s.joinWith(hello(name, "grpc"), serveGRPC(t, failing))
		s.publishMarked("t", "x", name)
		failing.await(t, "/t", 2)
	}
	require.Equal(t, events+1, pod.count("/t"))
}
