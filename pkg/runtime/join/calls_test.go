package join_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// The ways to call a method of the app shop. They return the response.
type shopCall func(s *sidecar, method, baggage string) (string, error)

func overHTTPWith(verb, body string) shopCall {
	return func(s *sidecar, method, baggage string) (string, error) {
		a, err := s.Try(verb, "/v1.0/invoke/shop/method/"+method, body, "Baggage: "+baggage)
		if err == nil && a.Status != http.StatusOK {
			err = fmt.Errorf("%d %s", a.Status, a.Body)
		}
		return a.Body, err
	}
}

func overInvokeService(s *sidecar, method, baggage string) (string, error) {
	out, err := s.InvokeService(metadata.AppendToOutgoingContext(s.T.Context(), "baggage", baggage), &runtimev1.InvokeServiceRequest{Id: "shop", Message: &commonv1.InvokeRequest{Method: method}})
	return string(out.GetData().GetValue()), err
}

func overProxy(s *sidecar, method, baggage string) (string, error) {
	ctx := metadata.AppendToOutgoingContext(s.T.Context(), "dapr-app-id", "shop", "baggage", baggage)
	out, err := testgrpc.NewTestServiceClient(s.Conn).UnaryCall(ctx, &testgrpc.SimpleRequest{Payload: &testgrpc.Payload{Body: []byte(method)}})
	return out.GetUsername(), err
}

func shopCalls(protocol string) map[string]shopCall {
	calls := map[string]shopCall{
		"GET": overHTTPWith(http.MethodGet, ""), "POST": overHTTPWith(http.MethodPost, "x"),
		"streamed": overHTTPWith(http.MethodPost, strings.Repeat("x", 600<<10)), "InvokeService": overInvokeService,
	}
	if protocol == "grpc" {
		calls["proxy"] = overProxy
	}
	return calls
}

func TestSessionsGetTheirCalls(t *testing.T) {
	t.Parallel()
	for protocol, locals := range map[string][]string{"http": {"http", "h2c", "https"}, "grpc": {"grpc", "grpcs"}} {
		t.Run(protocol, func(t *testing.T) {
			shop, caller := startShop(t, newSigner("pod"), protocol)
			want := map[string]string{"a=b": "pod", "dapr-session=nobody": "pod", "dapr-session=sender": "pod", "other-dapr-session=" + protocol: "pod"}
			shop.joinWith(hello("sender", ""), "")
			for _, local := range locals {
				shop.joinWith(hello(local, local), newSigner(local).serve(t, local))
				want["a=b, dapr-session="+local+";p=1"] = local
			}
			check := func() {
				t.Helper()
				for way, call := range shopCalls(protocol) {
					for baggage, name := range want {
						for _, from := range []*sidecar{caller, shop} {
							got, err := call(from, "who", baggage)
							require.NoError(t, err, "%s from %s with %s", way, from.AppID, baggage)
							require.Equal(t, name, got, "%s from %s with %s", way, from.AppID, baggage)
						}
					}
				}
			}
			check()

			all := hello("all", protocol)
			all.TakeAll = true
			shop.joinWith(all, newSigner("all").serve(t, protocol))
			for baggage, name := range want {
				want[baggage] = strings.Replace(name, "pod", "all", 1)
			}
			check()
		})
	}
}

func TestSessionsRepeatNoCall(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"http", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			pod, local := newSigner("pod"), newSigner("ada")
			close(pod.release)
			shop, caller := startShop(t, pod, protocol)
			port := local.serve(t, protocol)
			for way, call := range shopCalls(protocol) {
				l := shop.joinWith(hello("ada", protocol), port)
				got, err := call(caller, "who", "dapr-session=ada") // the next call reuses the connection
				require.NoError(t, err)
				require.Equal(t, "ada", got)
				failed := make(chan error, 1)
				go func() {
					_, err := call(caller, "hold", "dapr-session=ada")
					failed <- err
				}()
				rig.Next(t, local.held)
				require.NoError(t, l.Close())
				err = rig.Next(t, failed)
				require.ErrorContains(t, err, "session", way)
				require.NotEqual(t, codes.Unavailable, status.Code(err), way)
				require.Empty(t, pod.held, way)

				got, err = call(caller, "who", "dapr-session=ada")
				require.NoError(t, err, way)
				require.Equal(t, "pod", got, way)
			}
			if protocol == "http" {
				shop.joinWith(hello("ada", protocol), port)
				require.Equal(t, "ada", caller.whoResponds("dapr-session=ada"))
				_, err := overHTTPWith(http.MethodGet, "")(caller, "drop", "dapr-session=ada")
				require.Error(t, err)
				require.Len(t, local.held, 1, "a GET whose connection the local app drops")
			}
		})
	}
}

// One laptop loses its network, and another one stays at a breakpoint for longer than the lease.
func TestSessionsAreLeases(t *testing.T) {
	t.Parallel()
	shop, caller := startShop(t, newSigner("pod"), "http", "--app-max-concurrency", "1")
	slow := newSigner("slow")
	patient := shop.joinWith(hello("slow", "http"), slow.serve(t, "http"))
	responses := make(chan string, 2)
	for range 2 {
		go func() {
			got, _ := overHTTPWith(http.MethodPost, "x")(caller, "hold", "dapr-session=slow")
			responses <- got
		}()
		rig.Next(t, slow.held)
	}
	require.Equal(t, "pod", caller.whoResponds("a=b"), "the breakpoint holds no slot of the pod's app")

	shop.joinWith(hello("lost", "http"), newSigner("lost").serve(t, "http")).hung.Store(true)
	got, err := overHTTPWith(http.MethodPost, strings.Repeat("x", 100<<10))(caller, "who", "dapr-session=lost")
	require.NoError(t, err)
	require.Equal(t, "pod", got, "the call has waited for a connection, so the laptop has not got it")
	shop.WaitLogOnce("the session lost of lost@laptop has ended: the connection of the session has ended")

	left := make(chan error, 1)
	go func() { left <- patient.Leave(t.Context()) }()
	shop.Await("new calls go to the pod", func() bool { return caller.whoResponds("dapr-session=slow") == "pod" })
	require.Empty(t, left)
	close(slow.release)
	require.Equal(t, "slow slow", rig.Next(t, responses)+" "+rig.Next(t, responses))
	require.NoError(t, rig.Next(t, left))
}

func TestSessionsShareNoHealthAndNoBreaker(t *testing.T) {
	t.Parallel()
	const breaker = "apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\nspec:\n  policies: {circuitBreakers: {b: {timeout: 1h, trip: consecutiveFailures > 0}}}\n  targets: {apps: {shop: {circuitBreaker: b}}}"
	shop, caller := startShop(t, newSigner("pod"), "http", "--enable-app-health-check", "--app-health-check-path", "/sick")
	shop.joinWith(hello("ada", "http"), newSigner("ada").serve(t, "http"))
	a := caller.Call(http.MethodGet, "/v1.0/invoke/shop/method/who", "", "Baggage: dapr-session=ada")
	a.Is(t, http.StatusOK, "ada")
	assert.Equal(t, "for-the-app", a.Header.Get("Seen-Token"))

	guarded := start(t, "guarded", rig.Given{Home: shop.Home, Env: []string{joinable}, Resources: breaker})
	for range 3 {
		guarded.Call(http.MethodGet, "/v1.0/invoke/shop/method/sick", "", "Baggage: dapr-session=ada").Is(t, http.StatusInternalServerError, "ada")
	}
	assert.Contains(t, guarded.whoResponds("a=b"), "not in a healthy state")
	assert.Contains(t, guarded.whoResponds("a=b"), "circuit breaker")
}

func TestSessionsOfAnAppWithoutAPort(t *testing.T) {
	t.Parallel()
	const rules = "  accessControl:\n    defaultAction: deny\n"
	shop := start(t, "shop", rig.Given{Env: []string{joinable}, Config: configuration(rules), Resources: component("books", "state.in-memory")})
	shop.refusesJoin(hello("ada", "grpc"), joinapi.CodeProtocol, "shop has no port in the cluster")
	l := shop.joinWith(hello("ada", "http"), httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			fmt.Fprint(w, "ada")
			return
		}
		conn, in, err := http.NewResponseController(w).Hijack()
		if assert.NoError(t, err) {
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			all, _ := io.ReadAll(in)
			fmt.Fprintf(conn, "ada got %s", all)
		}
	}))
	assert.Equal(t, joinapi.Welcome{
		AppID: "shop", Namespace: "default", Components: []joinapi.Component{{Name: "books", Type: "state.in-memory"}},
		Warnings: []string{"shop has no port in the cluster, so the local app gets calls, but no events and no jobs"},
	}, l.Welcome)
	assert.Equal(t, "ada", shop.whoResponds("dapr-session=ada"))
	assert.Contains(t, shop.whoResponds("a=b"), "the app takes no calls")

	stranger := start(t, "stranger", rig.Given{Home: shop.Home})
	stranger.Call(http.MethodGet, "/v1.0/invoke/shop/method/who", "", "Baggage: dapr-session=ada").IsError(t, http.StatusForbidden, "ERR_DIRECT_INVOKE", "denied")

	conn := shop.dialAPI()
	fmt.Fprint(conn, "GET /v1.0/invoke/shop/method/chat HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nBaggage: dapr-session=ada\r\n\r\n")
	in := bufio.NewReader(conn)
	resp, err := http.ReadResponse(in, nil)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusSwitchingProtocols, resp.StatusCode)
	fmt.Fprint(conn, "a frame")
	require.NoError(t, conn.(*net.TCPConn).CloseWrite())
	got, err := io.ReadAll(in)
	require.NoError(t, err)
	assert.Equal(t, "ada got a frame", string(got))

	l.port.Store(new("0"))
	shop.Await("the call says that the local app is down", func() bool {
		return strings.Contains(shop.Call(http.MethodGet, "/v1.0/invoke/shop/method/who", "", "Baggage: dapr-session=ada", "Connection: Upgrade", "Upgrade: websocket").Body, "the session ada: the app is not listening")
	})
}
