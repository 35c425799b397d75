package invoke

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

// fail responds in a way that the path names.
func fail(w http.ResponseWriter, r *http.Request) {
	if code, err := strconv.Atoi(r.URL.Path[1:]); err == nil {
		w.WriteHeader(code)
		return
	}
	if r.URL.Path == "/slow" {
		_, _ = io.Copy(io.Discard, r.Body) // the server notices the end of the call only after that
		<-r.Context().Done()
		return
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	if r.URL.Path == "/garbage" {
		_, _ = conn.Write([]byte("no HTTP\r\n\r\n"))
	}
}

// startChain starts apps that each call the next one. The last one fails, and counts its calls.
// Every sidecar has the same policy. Append a path that fail knows to the URL, such as "slow".
func startChain(t *testing.T, apps, retries int, timeout string) (url string, calls *atomic.Int32) {
	t.Helper()
	policies := withRules(t, `{policies: {retries: {DefaultAppRetryPolicy: {duration: 1ms, maxRetries: `+strconv.Itoa(retries)+`}}, timeouts: {DefaultAppTimeoutPolicy: `+timeout+`}}}`)
	calls = new(atomic.Int32)
	sidecars := make([]*stack, apps)
	dir := t.TempDir()
	for i := range sidecars {
		sidecars[i] = start(t, dir, "app"+strconv.Itoa(i), policies, withApp(t, app.HTTP, serve(t, func(w http.ResponseWriter, r *http.Request) {
			if i == apps-1 {
				calls.Add(1)
				fail(w, r)
				return
			}
			order, err := io.ReadAll(r.Body) // a request of unknown length could not be repeated
			if err != nil {
				return // the caller has left
			}
			next, err := http.NewRequestWithContext(r.Context(), r.Method, sidecars[i].url+"/v1.0/invoke/app"+strconv.Itoa(i+1)+"/method"+r.URL.Path, bytes.NewReader(order))
			if err != nil {
				panic(err)
			}
			next.Header.Set("Traceparent", r.Header.Get("Traceparent"))
			resp, err := http.DefaultClient.Do(next)
			if err != nil {
				return // the caller has left
			}
			defer resp.Body.Close()
			w.WriteHeader(resp.StatusCode)
		})))
	}
	return sidecars[0].url + "/v1.0/invoke/app1/method/", calls
}

func TestRetriesOfAChainAddUp(t *testing.T) {
	const apps, retries = 5, 2
	url, calls := startChain(t, apps, retries, "1m")
	for _, way := range []string{"400", "404", "409", "429", "500", "502", "503", "close", "garbage"} {
		calls.Store(0)
		resp, _ := call(t, "POST", url+way, "order", "Traceparent", traceparent)
		require.GreaterOrEqual(t, resp.StatusCode, 400)
		require.Empty(t, resp.Header.Get(exhaustedHeader))
		require.EqualValues(t, 1+retries, calls.Load(), way)
	}

	// A sidecar that waits no longer cannot know what those below it have done. Still their retries add up.
	url, calls = startChain(t, apps, retries, "300ms")
	call(t, "POST", url+"slow", "order", "Traceparent", traceparent)
	require.LessOrEqual(t, calls.Load(), int32(1+retries*(apps-1)))
}

// relay is a gRPC app that passes calls on.
type relay struct {
	testgrpc.UnimplementedTestServiceServer
	next func(ctx context.Context, in *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error)
}

func (r relay) UnaryCall(ctx context.Context, in *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
	return r.next(ctx, in)
}

func TestRetriesOfAChainOfProxiedCallsAddUp(t *testing.T) {
	policies := withRules(t, `{policies: {retries: {DefaultAppRetryPolicy: {duration: 1ms, maxRetries: 2}}}}`)
	last, dir := new(flakyApp), t.TempDir()
	start(t, dir, "last", policies, withApp(t, app.GRPC, serveTestService(t, last)))
	next := "last"
	var first *stack
	for _, id := range []string{"third", "second", "first"} {
		var self *stack
		to := next
		self = start(t, dir, id, policies, withApp(t, app.GRPC, serveTestService(t, relay{next: func(ctx context.Context, in *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
			trace := strings.Join(metadata.ValueFromIncomingContext(ctx, "traceparent"), "")
			return testgrpc.NewTestServiceClient(self.api).UnaryCall(metadata.AppendToOutgoingContext(ctx, "dapr-app-id", to, "traceparent", trace), in)
		}})))
		first, next = self, id
	}
	ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "second", "traceparent", traceparent)
	_, err := testgrpc.NewTestServiceClient(first.api).UnaryCall(ctx, &testgrpc.SimpleRequest{ResponseStatus: &testgrpc.EchoStatus{Code: int32(codes.Aborted)}})
	require.Equal(t, codes.Aborted, status.Code(err))
	require.EqualValues(t, 3, last.calls.Load())
}

// late is a resolver that first returns an address on which nothing listens.
type late struct {
	nameresolution.Resolver
	asked atomic.Bool
}

func (r *late) ResolveID(ctx context.Context, req contrib.ResolveRequest) (string, error) {
	if !r.asked.Swap(true) {
		return "127.0.0.1:1", nil
	}
	return r.Resolver.ResolveID(ctx, req)
}

// The apps start at the same time. That the first call is repeated does not mean that the second one was made before.
func TestEachCallOfAChainWaitsForItsApp(t *testing.T) {
	tooEarly := func(o *Options) {
		open := o.OpenResolver
		o.OpenResolver = func(ctx context.Context, choice resource.NameResolution) (nameresolution.Resolver, error) {
			r, err := open(ctx, choice)
			return &late{Resolver: r}, err
		}
	}
	dir := t.TempDir()
	start(t, dir, "last", withApp(t, app.HTTP, serve(t, mirror)))
	var middle *stack
	middle = start(t, dir, "middle", tooEarly, withApp(t, app.HTTP, serve(t, func(w http.ResponseWriter, r *http.Request) {
		resp, _ := call(t, "POST", middle.url+"/v1.0/invoke/last/method/m", "order", "Traceparent", r.Header.Get("Traceparent"))
		w.WriteHeader(resp.StatusCode)
	})))
	first := start(t, dir, "first", tooEarly)
	resp, _ := call(t, "POST", first.url+"/v1.0/invoke/middle/method/m", "order", "Traceparent", traceparent)
	require.Equal(t, http.StatusOK, resp.StatusCode)
}
