//go:build !windows

package join_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/workflow"
	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const asJSON = "Content-Type: application/json"

func awaitText(t *testing.T, out *lockedbuffer.Buffer, text string, times int) {
	t.Helper()
	eventually.NoError(t, rig.Deadline, func() error {
		if got := out.String(); strings.Count(got, text) != times {
			return fmt.Errorf("%q is not %d times in:\n%s", text, times, got)
		}
		return nil
	})
}

// work runs a worker whose workflow greet returns the name.
func work(t *testing.T, sidecar *rig.Sidecar, name string) {
	t.Helper()
	registry := workflow.NewRegistry()
	require.NoError(t, registry.AddWorkflowN("greet", func(*workflow.WorkflowContext) (any, error) { return name, nil }))
	require.NoError(t, workflow.NewClient(sidecar.Conn).StartWorker(t.Context(), registry))
}

// greet runs a workflow, and returns its id and its output.
func greet(t *testing.T, sidecar *rig.Sidecar) (id, output string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), rig.Deadline)
	defer cancel()
	client := workflow.NewClient(sidecar.Conn)
	eventually.NoError(t, rig.Deadline, func() (err error) {
		id, err = client.ScheduleWorkflow(ctx, "greet")
		return err
	})
	done, err := client.WaitForWorkflowCompletion(ctx, id, workflow.WithFetchPayloads(true))
	require.NoError(t, err)
	return id, done.Output.GetValue()
}

func TestDeployedApp(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	pods := []*rig.Sidecar{s.pod(joinapi.ModeDeployed), s.pod(joinapi.ModeDeployed)}
	work(t, pods[0], "pod")
	local, other := &app{name: "one", topics: []string{"orders", "refunds"}, actorTypes: []string{"wishlist"}}, &app{name: "two"}
	l, second := mustOpen(t, s.target(pods...), local), mustOpen(t, s.target(pods...), other)
	ctx := t.Context()

	t.Run("the first lines", func(t *testing.T) {
		lines := strings.Split(l.out.String(), "\n")
		require.Equal(t, "Joined the app shop in the namespace web of the cluster staging, as the session one", lines[0])
		require.Equal(t, "Writes are real. The app uses the cluster's bus (pubsub.in-memory), store (state.sqlite)", lines[1])
		awaitText(t, &l.out, "No events of the topic refunds in bus come here", 1)
		awaitText(t, &l.out, "The actors of the types wishlist do not run here", 1)
		require.NotContains(t, l.out.String(), "No events of the topic orders")
	})
	t.Run("calls reach the app of their mark", func(t *testing.T) {
		for range 10 {
			require.Equal(t, []string{"one", "two", "pod", "pod"}, []string{s.who("one"), s.who("two"), s.who(""), s.who("three")})
		}
		l.Call(http.MethodPost, "/v1.0/invoke/shop/method/who", "").Is(t, 200, "one")
	})
	t.Run("calls of the app carry the mark, and are otherwise unchanged", func(t *testing.T) {
		const target = "/a%2Fb?x=1;y=%zz"
		a := l.Call(http.MethodGet, "/v1.0/invoke/frontend/method"+target, "", "Baggage: tenant=7,dapr-session=two")
		a.Is(t, 200, "frontend")
		require.Equal(t, "dapr-session=one,tenant=7", a.Header.Get("Got-Baggage"))
		require.Equal(t, pods[0].Call(http.MethodGet, "/v1.0/invoke/frontend/method"+target, "").Header.Get("Got-Target"), a.Header.Get("Got-Target"))
		res, err := second.InvokeService(ctx, &runtimev1.InvokeServiceRequest{Id: "shop", Message: &commonv1.InvokeRequest{
			Method: "who", HttpExtension: &commonv1.HTTPExtension{Verb: commonv1.HTTPExtension_POST},
		}})
		require.NoError(t, err)
		require.Equal(t, "two", string(res.GetData().GetValue()))
	})
	t.Run("a WebSocket passes out and in", func(t *testing.T) {
		conn, _, err := websocket.DefaultDialer.Dial("ws"+strings.TrimPrefix(l.URL, "http")+"/v1.0/invoke/shop/method/socket", nil)
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.WriteMessage(websocket.TextMessage, []byte("hello")))
		_, text, err := conn.ReadMessage()
		require.NoError(t, err)
		require.Equal(t, "one hello", string(text))
	})
	t.Run("state and secrets", func(t *testing.T) {
		l.Call(http.MethodPost, "/v1.0/state/store", `[{"key": "a", "value": 1}]`).Is(t, 204, "")
		pods[1].Call(http.MethodGet, "/v1.0/state/store/a", "").Is(t, 200, "1")
		large := []byte(strings.Repeat("x", 1<<20))
		_, err := l.SaveState(ctx, &runtimev1.SaveStateRequest{StoreName: "store", States: []*commonv1.StateItem{{Key: "b", Value: large}}})
		require.NoError(t, err)
		got, err := second.GetState(ctx, &runtimev1.GetStateRequest{StoreName: "store", Key: "b"})
		require.NoError(t, err)
		require.Len(t, got.GetData(), len(large))
		require.JSONEq(t, `{"PASSWORD": "sesame"}`, l.Call(http.MethodGet, "/v1.0/secrets/vault/PASSWORD", "").Body)
		secret, err := l.GetSecret(ctx, &runtimev1.GetSecretRequest{StoreName: "vault", Key: "PASSWORD"})
		require.NoError(t, err)
		require.Equal(t, "sesame", secret.GetData()["PASSWORD"])
	})
	t.Run("gRPC errors keep their details", func(t *testing.T) {
		_, want := pods[0].GetState(ctx, &runtimev1.GetStateRequest{StoreName: "none", Key: "b"})
		for range 50 {
			_, err := l.GetState(ctx, &runtimev1.GetStateRequest{StoreName: "none", Key: "b"})
			require.EqualError(t, err, want.Error())
			require.NotEmpty(t, status.Convert(err).Details())
		}
	})
	t.Run("events", func(t *testing.T) {
		l.Call(http.MethodPost, "/v1.0/publish/bus/orders", `"first"`, asJSON).Is(t, 204, "")
		_, err := second.PublishEvent(ctx, &runtimev1.PublishEventRequest{PubsubName: "bus", Topic: "orders", Data: []byte("second")})
		require.NoError(t, err)
		pods[0].Call(http.MethodPost, "/v1.0/publish/bus/orders", `"third"`, asJSON).Is(t, 204, "")
		local.awaitSeen(t, "first\n")
		other.awaitSeen(t, "second\n")
		s.deployed.awaitSeen(t, "third\n")
	})
	t.Run("actors and workflows run in the pods", func(t *testing.T) {
		eventually.True(t, func() bool { return l.Call(http.MethodPut, "/v1.0/actors/cart/1/method/who", "").Body == "pod" }, "the actor responds")
		res, err := l.InvokeActor(ctx, &runtimev1.InvokeActorRequest{ActorType: "cart", ActorId: "2", Method: "who"})
		require.NoError(t, err)
		require.Equal(t, "pod", string(res.GetData()))
		id, output := greet(t, l.Sidecar)
		require.Equal(t, `"pod"`, output)
		require.Contains(t, l.Call(http.MethodGet, "/v1.0/workflows/dapr/"+id, "").Body, "COMPLETED")
	})
	t.Run("refusals", func(t *testing.T) {
		for _, path := range []string{"/v1.0/shutdown", "//v1.0/state/..//shutdown/", "/v1.0/a%2Fb/../shutdown"} {
			l.Call(http.MethodPost, path, "").IsError(t, 403, "ERR_JOIN_REFUSED", "may not stop")
		}
		l.Call(http.MethodGet, "/v1.0/state/store/a", "", "Origin: https://example.com").IsError(t, 403, "ERR_JOIN_REFUSED", "other websites")
		denied := func(err error, text string) {
			require.Equal(t, codes.PermissionDenied, status.Code(err))
			require.ErrorContains(t, err, text)
		}
		_, err := l.Shutdown(ctx, &runtimev1.ShutdownRequest{})
		denied(err, `stop "dapr run" to end the session`)
		events, err := l.SubscribeTopicEventsAlpha1(ctx)
		require.NoError(t, err)
		_, err = events.Recv()
		denied(err, "other people's events")
		actors, err := l.SubscribeActorEventsAlpha1(ctx)
		require.NoError(t, err)
		_, err = actors.Recv()
		denied(err, "may not host the actors")
		items, err := protos.NewTaskHubSidecarServiceClient(l.Conn).GetWorkItems(ctx, &protos.GetWorkItemsRequest{})
		require.NoError(t, err)
		_, err = items.Recv()
		denied(err, "may not run workflows")
		require.Contains(t, l.out.String(), "Refused a request of the app: a session may not run workflows")

		brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		if items, err = protos.NewTaskHubSidecarServiceClient(l.Conn).GetWorkItems(brief, &protos.GetWorkItemsRequest{}); err == nil {
			_, err = items.Recv()
		}
		require.Equal(t, codes.DeadlineExceeded, status.Code(err), "a worker that tries again at once must wait")
	})
	t.Run("a name and take-all belong to one run", func(t *testing.T) {
		c := s.target(pods...)
		_, err := open(t, c, joinapi.Hello{Name: "one"}, other)
		require.Equal(t, joinapi.CodeNameTaken, joinapi.CodeOf(err))
		require.ErrorContains(t, err, "--session")
		require.True(t, c.closed.Load())

		all, err := open(t, s.target(pods...), joinapi.Hello{Name: "all", TakeAll: true}, &app{name: "all"})
		require.NoError(t, err)
		s.awaitWho("", "all")
		s.awaitWho("one", "one")
		_, err = open(t, s.target(pods...), joinapi.Hello{Name: "more", TakeAll: true}, other)
		require.Equal(t, joinapi.CodeAllTaken, joinapi.CodeOf(err))

		all.Leave(ctx)
		require.Equal(t, "pod", s.who(""))
		all.Call(http.MethodGet, "/v1.0/state/store/a", "").Is(t, 200, "1")
	})
	t.Run("a session that is ended on one sidecar leaves all", func(t *testing.T) {
		conn, err := net.Dial("tcp", strings.TrimPrefix(pods[0].URL, "http://"))
		require.NoError(t, err)
		require.NoError(t, joinapi.End(ctx, conn, "", "two", "admin@desk"))
		rig.Next(t, second.Done())
		require.NoError(t, second.Err())
		require.Contains(t, second.out.String(), "admin@desk")
		require.NotContains(t, second.out.String(), "Lost")
		s.awaitWho("two", "pod")
	})
	t.Run("sidecars that cannot be joined", func(t *testing.T) {
		old := s.pod("")
		_, err := open(t, s.target(old), joinapi.Hello{Name: "old"}, other)
		require.ErrorContains(t, err, "too old")
		require.ErrorContains(t, err, "kubectl rollout restart")

		c := s.target()
		<-c.updates
		mixed := describe(old, pods[0])
		mixed[0].Refusal = errors.New("it has started before the opt-in")
		c.updates <- mixed
		partly := mustOpen(t, c, &app{name: "mixed"})
		require.Contains(t, partly.out.String(), "cannot be joined: it has started before the opt-in")
		c.updates <- mixed[:1]
		rig.Next(t, partly.Done())
		require.ErrorIs(t, partly.Err(), mixed[0].Refusal)
	})
}

func TestFaults(t *testing.T) {
	t.Parallel()
	const lost, back = "Lost the connection", "Reconnected"
	s := newSystem(t)
	first := s.pod(joinapi.ModeDeployed)
	c := s.target(first)
	l := mustOpen(t, c, &app{name: "one"})
	// hang sends a GET that gets no response, over a connection that was used before.
	hang := func() <-chan rig.Answer {
		l.Call(http.MethodGet, "/v1.0/invoke/frontend/method/who", "").Is(t, 200, "frontend")
		s.front.seen.Reset()
		response := make(chan rig.Answer, 1)
		go func() {
			a, _ := l.Try(http.MethodGet, "/v1.0/invoke/frontend/method/hang", "")
			response <- a
		}()
		s.front.awaitSeen(t, "hang\n")
		return response
	}

	t.Run("a request whose connection is cut is not repeated", func(t *testing.T) {
		response := hang()
		c.cut(1) // the session stays
		rig.Next(t, response).IsError(t, 502, "ERR_JOIN_INTERRUPTED", "may have processed")
		require.Equal(t, "hang\n", s.front.seen.String())
	})
	t.Run("a request waits while the session reconnects", func(t *testing.T) {
		c.down.Store(true)
		c.cut(0)
		awaitText(t, &l.out, lost, 1)
		s.awaitWho("one", "pod")
		eventually.True(t, func() bool { return c.prepared.Load() > 1 }, "the target may replace a holder")
		response := make(chan rig.Answer, 1)
		go func() {
			a, _ := l.Try(http.MethodPost, "/v1.0/state/store", `[{"key": "a", "value": 1}]`)
			response <- a
		}()
		s.awaitWho("one", "pod")
		c.down.Store(false)
		rig.Next(t, response).Is(t, 204, "")
		awaitText(t, &l.out, back, 1)
		s.awaitWho("one", "one")
	})
	t.Run("a hanging connection ends on both sides", func(t *testing.T) {
		response := hang()
		c.hanging.Store(true)
		defer c.hanging.Store(false)
		rig.Next(t, response).IsError(t, 502, "ERR_JOIN_INTERRUPTED", "may have processed")
		awaitText(t, &l.out, lost, 2)
		s.awaitWho("one", "pod")
		c.hanging.Store(false)
		awaitText(t, &l.out, back, 2)
		s.awaitWho("one", "one")
	})
	t.Run("a rolling update", func(t *testing.T) {
		next := s.pod(joinapi.ModeDeployed)
		next.Call(http.MethodPut, "/v1.0/metadata/pod", "the next one").Is(t, 204, "")
		both := describe(first, next)
		c.updates <- both
		s.awaitWho("one", "one")
		require.NotContains(t, l.Call(http.MethodGet, "/v1.0/metadata", "").Body, "the next one")
		both = describe(first, next)
		both[0].Terminating = true
		c.updates <- both
		eventually.True(t, func() bool {
			return strings.Contains(l.Call(http.MethodGet, "/v1.0/metadata", "").Body, "the next one")
		}, "requests avoid the old pod")
		first.Stop()
		c.updates <- describe(next)
		s.awaitWho("one", "one")
		l.Call(http.MethodGet, "/v1.0/state/store/a", "").Is(t, 200, "1")
		awaitText(t, &l.out, lost, 2)
	})
}

func TestHolder(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	holder := s.pod(joinapi.ModeHolder)
	c := s.target(holder)
	local := &app{name: "one", topics: []string{"refunds"}, actorTypes: []string{"wishlist"}}
	l := mustOpen(t, c, local)
	holder.WaitFor("/v1.0/healthz")
	require.Contains(t, l.out.String(), "The app is not deployed")

	s.awaitWho("", "one")
	holder.Call(http.MethodPost, "/v1.0/publish/bus/refunds", `"first"`, asJSON).Is(t, 204, "")
	local.awaitSeen(t, "first\n")
	eventually.True(t, func() bool { return l.Call(http.MethodPut, "/v1.0/actors/wishlist/1/method/who", "").Body == "one" }, "the actor runs in the local app")
	work(t, l.Sidecar, "one")
	_, output := greet(t, l.Sidecar)
	require.Equal(t, `"one"`, output)
	l.Call(http.MethodPost, "/v1.0/shutdown", "").IsError(t, 403, "ERR_JOIN_REFUSED", "may not stop")
	require.NotContains(t, l.out.String(), "No events")

	guest := mustOpen(t, s.target(holder), &app{name: "two"})
	s.awaitWho("two", "two")
	guest.Call(http.MethodPut, "/v1.0/actors/wishlist/1/state", "[]").IsError(t, 403, "ERR_JOIN_REFUSED", "other people's work")

	// The app keeps its side of these streams open.
	ctx, cancel := context.WithTimeout(t.Context(), rig.Deadline)
	defer cancel()
	subscribe := func(pubsub string) (runtimev1.Dapr_SubscribeTopicEventsAlpha1Client, error) {
		stream, err := l.SubscribeTopicEventsAlpha1(ctx)
		require.NoError(t, err)
		require.NoError(t, stream.Send(&runtimev1.SubscribeTopicEventsRequestAlpha1{
			SubscribeTopicEventsRequestType: &runtimev1.SubscribeTopicEventsRequestAlpha1_InitialRequest{
				InitialRequest: &runtimev1.SubscribeTopicEventsRequestInitialAlpha1{PubsubName: pubsub, Topic: "news"},
			},
		}))
		_, err = stream.Recv()
		return stream, err
	}
	_, err := subscribe("")
	require.Error(t, err)
	require.NoError(t, ctx.Err(), "the sidecar can end a stream")
	unanswered, err := l.SubscribeTopicEventsAlpha1(ctx)
	require.NoError(t, err)
	events, err := subscribe("bus")
	require.NoError(t, err)
	holder.Call(http.MethodPost, "/v1.0/publish/bus/news", `"second"`, asJSON).Is(t, 204, "")
	event, err := events.Recv()
	require.NoError(t, err)
	require.Equal(t, `"second"`, string(event.GetEventMessage().GetData()))
	c.cut(0)
	for _, stream := range []runtimev1.Dapr_SubscribeTopicEventsAlpha1Client{events, unanswered} {
		_, err = stream.Recv()
		require.Equal(t, codes.Unavailable, status.Code(err), "SDKs connect again after this status: %v", err)
	}
	s.awaitWho("", "one")
}

func TestTokens(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	s.tokens = join.App{APIToken: "for-the-sidecar", AppToken: "for-the-app"}
	pod := s.pod(joinapi.ModeDeployed)
	l := mustOpen(t, s.target(pod), &app{name: "one"})
	require.Equal(t, 401, l.Call(http.MethodGet, "/v1.0/state/store/a", "").Status)
	t.Run("a response before the end of the request does not spoil the next one", func(t *testing.T) {
		conn, err := net.Dial("tcp", strings.TrimPrefix(l.URL, "http://"))
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(rig.Deadline)))
		const skipped = 256<<10 + 1 // by net/http, before it responds
		fmt.Fprint(conn, "POST /v1.0/state/store HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n", strings.Repeat(" ", skipped))
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		require.NoError(t, err)
		require.Equal(t, 401, res.StatusCode)
		require.True(t, res.Close)
	})
	a := l.Call(http.MethodGet, "/v1.0/invoke/shop/method/who", "", "Dapr-Api-Token: for-the-sidecar")
	a.Is(t, 200, "one")
	require.Equal(t, "for-the-app", a.Header.Get("Got-Token"))
	request := &runtimev1.GetStateRequest{StoreName: "store", Key: "a"}
	_, err := l.GetState(t.Context(), request)
	require.Equal(t, codes.Unauthenticated, status.Code(err))
	_, err = l.GetState(metadata.AppendToOutgoingContext(t.Context(), "dapr-api-token", "for-the-sidecar"), request)
	require.NoError(t, err)

	c := s.target(pod)
	c.app.APIToken = "wrong"
	_, err = open(t, c, joinapi.Hello{Name: "two"}, &app{})
	require.ErrorContains(t, err, "set DAPR_API_TOKEN")
}

func TestOneWarningForEventsWithoutARoute(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	pods := []*rig.Sidecar{s.pod(joinapi.ModeDeployed), s.pod(joinapi.ModeDeployed)}
	l := mustOpen(t, s.target(pods...), &app{name: "one", noEvents: true})
	for i, pod := range pods {
		pod.WaitLog("the session one of dev@laptop has started")
		pod.Call(http.MethodPost, "/v1.0/publish/bus/orders", `"x"`, "Content-Type: application/json", "Baggage: dapr-session=one").Is(t, 204, "")
		s.deployed.awaitSeen(t, strings.Repeat("x\n", i+1))
	}
	const warning = "The local app has no route for events of the topic orders in bus"
	awaitText(t, &l.out, warning, 1)
	l.Leave(t.Context())
	require.Equal(t, 1, strings.Count(l.out.String(), warning))
}
