package daprd

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// badApp fails each call, at once or after a while.
type badApp struct {
	testgrpc.UnimplementedTestServiceServer
	slow       atomic.Bool
	calls, cut atomic.Int32 // cut counts the callers that did not wait
}

func (a *badApp) serve(ctx context.Context) {
	a.calls.Add(1)
	if !a.slow.Load() {
		return
	}
	select {
	case <-ctx.Done():
		a.cut.Add(1)
	case <-time.After(1500 * time.Millisecond):
	}
}

func (a *badApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/dapr/subscribe" {
		http.NotFound(w, r)
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // the server notices the end of the call only after that
	a.serve(r.Context())
	w.WriteHeader(http.StatusInternalServerError)
}

func (a *badApp) UnaryCall(ctx context.Context, _ *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
	a.serve(ctx)
	return nil, status.Error(codes.Internal, "no")
}

// TestTableOfPolicies tests each cell of the table in docs/guide/resiliency.md.
func TestTableOfPolicies(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guide/resiliency.md")
	require.NoError(t, err)
	_, text, found := strings.Cut(string(page), "| call | retries | timeouts | circuit breakers |\n|---|---|---|---|\n")
	require.True(t, found)
	text, _, _ = strings.Cut(text, "\n\n")
	text = regexp.MustCompile(`(?m)^.* of an .?actor.*\n`).ReplaceAllString(text, "") // pkg/blocks/actor/host tests these rows

	// A call that was cut off may arrive late. With two apps, it cannot count for the proxy, which has no time-outs.
	web, rpc, home := new(badApp), new(badApp), t.TempDir()
	var app *badApp // that of the current row
	port := httpApp(t, web.ServeHTTP)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	testgrpc.RegisterTestServiceServer(server, rpc)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	start(t, "web", rig.Given{Home: home, Args: []string{"--app-port", port}})
	start(t, "rpc", rig.Given{Home: home, Args: []string{"--app-protocol", "grpc", "--app-port", portOf(l.Addr().String())}})

	// The calls return the target's name in the metrics.
	calls := map[string]func(s *sidecar) string{
		"an app, over HTTP": func(s *sidecar) string {
			s.Call(http.MethodPost, "/v1.0/invoke/web/method/m", "x")
			return "app_web"
		},
		"an app, with `InvokeService`": func(s *sidecar) string {
			_, err := s.InvokeService(t.Context(), &runtimev1.InvokeServiceRequest{Id: "web", Message: &commonv1.InvokeRequest{Method: "m"}})
			require.Error(t, err)
			return "app_web"
		},
		"an app, through the gRPC [proxy](service-invocation.md)": func(s *sidecar) string {
			_, err := testgrpc.NewTestServiceClient(s.Conn).UnaryCall(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "rpc"), &testgrpc.SimpleRequest{})
			require.Error(t, err)
			return "app_rpc"
		},
		"an HTTP endpoint": func(s *sidecar) string {
			s.Call(http.MethodPost, "/v1.0/invoke/outside/method/m", "x")
			return "app_outside"
		},
		"a component": func(s *sidecar) string {
			_, err := s.invokeBinding("hook", "post", `"x"`)
			require.Error(t, err)
			return "binding_hook"
		},
		"your app, for an event": func(s *sidecar) string {
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", "x").Status)
			return "pubsub_pubsub"
		},
	}
	// The tests return whether the policy applies to a call.
	policies := []struct {
		spec    string
		applies func(s *sidecar, call func(*sidecar) string) func() bool
	}{
		{`retries: {DefaultRetryPolicy: {policy: constant, duration: 1ms, maxRetries: 2}}`, func(s *sidecar, call func(*sidecar) string) func() bool {
			call(s)
			return func() bool { return app.calls.Load() == 3 }
		}},
		{`timeouts: {DefaultTimeoutPolicy: 200ms}`, func(s *sidecar, call func(*sidecar) string) func() bool {
			app.slow.Store(true)
			return func() bool { // a call may be cut off before it reaches the app
				if app.cut.Load() == 0 {
					call(s)
				}
				return app.cut.Load() > 0
			}
		}},
		{`circuitBreakers: {DefaultCircuitBreakerPolicy: {trip: consecutiveFailures >= 1, timeout: 1h}}`, func(s *sidecar, call func(*sidecar) string) func() bool {
			open := regexp.MustCompile(`resiliency_cb_state{.*status="open",target="` + call(s) + `"} 1`)
			return func() bool { return open.MatchString(s.metrics()) }
		}},
	}
	url := "http://127.0.0.1:" + port
	for i, policy := range policies {
		s := start(t, "caller", rig.Given{Home: home, Args: []string{"--app-port", port}, Resources: component("hook", "bindings.http", "url="+url) +
			component("pubsub", "pubsub.in-memory") + `---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: events}
spec: {pubsubname: pubsub, topic: t, routes: {default: /event}}
---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: outside}
spec: {baseUrl: "` + url + `"}
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec: {policies: {` + policy.spec + `}}
`})
		s.WaitFor("/v1.0/healthz")
		for row := range strings.Lines(text + "\n") {
			cells := strings.Split(strings.Trim(row, "| \n"), " | ")
			require.Len(t, cells, 1+len(policies))
			require.Contains(t, calls, cells[0])
			if app = web; strings.Contains(cells[0], "proxy") {
				app = rpc
			}
			app.calls.Store(0)
			app.cut.Store(0)
			applies := policy.applies(s, calls[cells[0]])
			if cells[1+i] == "yes" {
				eventually.True(t, applies, "%s: %s takes effect", cells[0], policy.spec)
			} else {
				require.False(t, applies(), cells[0])
			}
			app.slow.Store(false)
		}
		s.stop()
	}
	require.Equal(t, len(calls), strings.Count(text, "\n")+1, "the table has all calls")
}
