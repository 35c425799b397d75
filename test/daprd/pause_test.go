package daprd

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func (s *sidecar) pauseKey() string {
	entry, _ := rig.Registered(s.T, s.Home, s.Cmd.Process.Pid)
	p, ok := entry.Pause()
	require.True(s.T, ok)
	return instances.PauseHeader + ": " + p.Key
}

// pause pauses the app as "dapr stop" does. The function that it returns ends the app's running work with
// finish, and checks that the sidecar has waited for that.
func (s *sidecar) pause(query string) (until func(finish func())) {
	const line = "the app is being stopped, and has"
	key, before, done := s.pauseKey(), len(s.Lines(line)), make(chan result, 1)
	go func() {
		a, err := s.Try(http.MethodPut, instances.PausePath+"?wait=1h&"+query, "", key)
		done <- result{a, err}
	}()
	eventually.True(s.T, func() bool { return len(s.Lines(line)) > before }, "the pause begins")
	return func(finish func()) {
		s.WaitFor("/v1.0/healthz/outbound")
		require.Empty(s.T, done, "the app still works")
		finish()
		got := rig.Next(s.T, done)
		require.NoError(s.T, got.err)
		require.Equal(s.T, http.StatusNoContent, got.Status, got.Body)
	}
}

func (s *sidecar) resume() {
	require.Equal(s.T, http.StatusNoContent, s.Call(http.MethodDelete, instances.PausePath, "", s.pauseKey()).Status)
}

func TestAPauseWaitsForCallsAndThenRefusesNewOnes(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"http", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			g, home := newGate(t), t.TempDir()
			port := httpApp(t, g.ServeHTTP)
			if protocol == "grpc" {
				port = grpcApp(t, &callbacks{}, grpc.UnaryInterceptor(func(ctx context.Context, in any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
					if strings.HasSuffix(info.FullMethod, "/OnInvoke") {
						g.inside.Add(1)
						<-g.opened
					}
					return h(ctx, in)
				}))
			}
			callee := start(t, "callee", rig.Given{Home: home, Args: []string{"--app-protocol", protocol, "--app-port", port}})
			caller := start(t, "caller", rig.Given{Home: home})
			const path = "/v1.0/invoke/callee/method/slow"
			running := []<-chan result{beside(callee, path), beside(caller, path)}
			eventually.True(t, func() bool { return g.inside.Load() == 2 }, "the calls reach the app")

			until := callee.pause("stop=calls")
			// The running calls may be waiting for these, which no other replica can take.
			running = append(running, beside(callee, path), beside(caller, path))
			eventually.True(t, func() bool { return g.inside.Load() == 4 }, "the further calls reach the app")
			until(g.open)
			for _, r := range running {
				require.Equal(t, http.StatusOK, rig.Next(t, r).Status)
			}
			require.Contains(t, rig.Next(t, beside(callee, path)).Body, "the app is not listening")
			callee.resume()
			require.Equal(t, http.StatusOK, caller.Call(http.MethodGet, path, "").Status)
		})
	}
}

func TestAPauseWaitsForAProxiedStream(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Args: []string{"--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{})}})
	client, ctx := testgrpc.NewTestServiceClient(s.Conn), metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "a")
	stream, err := client.FullDuplexCall(ctx)
	require.NoError(t, err)
	require.NoError(t, stream.Send(&testgrpc.StreamingOutputCallRequest{}))
	_, err = stream.Recv()
	require.NoError(t, err)

	until := s.pause("stop=calls")
	_, err = client.UnaryCall(ctx, &testgrpc.SimpleRequest{})
	require.NoError(t, err)
	until(func() { require.NoError(t, stream.CloseSend()) })
	_, err = stream.Recv()
	require.ErrorIs(t, err, io.EOF)
	_, err = client.UnaryCall(ctx, &testgrpc.SimpleRequest{})
	require.Equal(t, codes.Unavailable, status.Code(err), err)
}

func TestAPauseWaitsForTheEventOfAnInputBinding(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	var events atomic.Int32
	port := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/tick" {
			events.Add(1)
			g.ServeHTTP(w, r)
		}
	})
	s := start(t, "a", rig.Given{Resources: cron("tick", "direction=input"), Args: []string{"--app-port", port}})
	eventually.True(t, func() bool { return g.inside.Load() > 0 }, "an event arrives")
	until := s.pause("stop=events")
	require.Contains(t, s.Call(http.MethodGet, "/v1.0/healthz", "").Body, "the app is being stopped")
	require.Equal(t, http.StatusOK, s.Call(http.MethodGet, "/v1.0/invoke/a/method/other", "").Status, "calls go on")
	until(g.open)

	before := events.Load()
	s.resume()
	eventually.True(t, func() bool { return events.Load() > before }, "the events begin again")
}

func TestAPauseKeepsStreamingSubscriptionsOpen(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: component("pubsub", "pubsub.in-memory")})
	stream, err := s.SubscribeTopicEventsAlpha1(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_InitialRequest{
		InitialRequest: &runtimev1.SubscribeTopicEventsRequestInitialAlpha1{PubsubName: "pubsub", Topic: "t"},
	}}))
	_, err = stream.Recv()
	require.NoError(t, err)
	publish := func(data string) {
		_, err := s.PublishEvent(t.Context(), &runtimev1.PublishEventRequest{PubsubName: "pubsub", Topic: "t", Data: []byte(data)})
		require.NoError(t, err)
	}
	receive := func(data string) (respond func()) {
		in, err := stream.Recv()
		require.NoError(t, err)
		require.Equal(t, data, string(in.GetEventMessage().GetData()))
		return func() {
			require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_EventProcessed{
				EventProcessed: &runtimev1.SubscribeTopicEventsRequestProcessedAlpha1{Id: in.GetEventMessage().GetId(), Status: &runtimev1.TopicEventResponse{}},
			}}))
		}
	}
	publish("first")
	response := receive("first")
	s.pause("stop=calls")(response)

	publish("second")
	s.WaitLog("the app is not listening: it is being stopped")
	s.resume()
	receive("second")()
}

func TestOnlyTheKeyAllowsAPause(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Env: []string{"DAPR_API_TOKEN=secret"}, Config: configuration("  api: {allowed: [{name: metadata, version: v1, protocol: http}]}")})
	const token = "dapr-api-token: secret"
	require.Equal(t, http.StatusForbidden, s.Call(http.MethodPut, instances.PausePath+"?wait=0s", "", token).Status)
	require.Equal(t, http.StatusBadRequest, s.Call(http.MethodPut, instances.PausePath+"?wait=soon", "", s.pauseKey()).Status)
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPut, instances.PausePath+"?wait=0s", "", s.pauseKey()).Status)
	require.NotContains(t, s.Call(http.MethodGet, "/v1.0/metadata", "", token).Body, "pause")
	require.Contains(t, s.Call(http.MethodPut, "/v1.0/metadata/dapr.io%2Fpause", "{}", token).Body, "belongs to the sidecar")
}
