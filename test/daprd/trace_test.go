package daprd

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// collector receives spans, as Zipkin or an OpenTelemetry collector does.
type collector struct {
	*httptest.Server
	t *testing.T

	mu    sync.Mutex
	spans []zipkin.Span
}

func newCollector(t *testing.T) *collector {
	t.Helper()
	c := &collector{t: t}
	c.Server = httptest.NewServer(http.HandlerFunc(c.receive))
	t.Cleanup(c.Close)
	return c
}

func (c *collector) receive(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	var spans []zipkin.Span
	if r.URL.Path == "/v1/traces" {
		req := new(collectorv1.ExportTraceServiceRequest)
		err = proto.Unmarshal(body, req)
		for _, s := range req.GetResourceSpans() {
			for _, s := range s.GetScopeSpans()[0].GetSpans() {
				spans = append(spans, zipkin.Span{Name: s.GetName(), Tags: map[string]string{"key": r.Header.Get("Api-Key")}})
			}
		}
	} else if err == nil {
		err = json.Unmarshal(body, &spans)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spans = append(c.spans, spans...)
	w.WriteHeader(http.StatusAccepted)
}

// span waits for the span of an app with the name.
func (c *collector) span(app, name string) zipkin.Span {
	c.t.Helper()
	return c.spanWith(app, name, "", "")
}

// spanWith is span for one with a tag.
func (c *collector) spanWith(app, name, tag, value string) (found zipkin.Span) {
	c.t.Helper()
	eventually.True(c.t, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		i := slices.IndexFunc(c.spans, func(s zipkin.Span) bool { return s.Service() == app && s.Name == name && s.Tags[tag] == value })
		if i >= 0 {
			found = c.spans[i]
		}
		return i >= 0
	}, "there is a span %s of %s", name, app)
	return found
}

// tracing is a Configuration that sends all spans to the collector.
func (c *collector) tracing() string {
	return configuration("  tracing:\n    samplingRate: \"1\"\n    zipkin:\n      endpointAddress: " + c.URL + "/api/v2/spans\n")
}

func TestTraceOfACall(t *testing.T) {
	t.Parallel()
	home, spans, seen := t.TempDir(), newCollector(t), make(chan string, 1)
	start(t, "callee", rig.Given{Home: home, Config: spans.tracing(), Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		seen <- r.Header.Get("Traceparent")
		w.WriteHeader(http.StatusTeapot)
	})}})
	caller := start(t, "caller", rig.Given{Home: home, Config: spans.tracing()})

	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	a := caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/tea", "", "Traceparent: 00-"+trace+"-00f067aa0ba902b7-01")
	require.Equal(t, http.StatusTeapot, a.Status)
	from, to := spans.span("caller", "CallLocal/callee/tea"), spans.span("callee", "CallLocal/callee/tea")
	require.Equal(t, []string{trace, "00f067aa0ba902b7", "CLIENT"}, []string{from.TraceID, from.ParentID, from.Kind})
	require.Equal(t, []string{trace, from.ID, "SERVER"}, []string{to.TraceID, to.ParentID, to.Kind})
	require.Equal(t, "00-"+trace+"-"+to.ID+"-01", rig.Next(t, seen))
	require.Equal(t, "Code(418): I'm a teapot", from.Tags[zipkin.ErrorTag])
	require.Equal(t, "GET /v1.0/invoke/callee/method/tea", from.Tags["dapr.api"])

	// A call without a trace begins one.
	caller.Call(http.MethodPost, "/v1.0/invoke/callee/method/new", "")
	from, to = spans.span("caller", "CallLocal/callee/new"), spans.span("callee", "CallLocal/callee/new")
	require.Empty(t, from.ParentID)
	require.NotEqual(t, trace, from.TraceID)
	require.Equal(t, from.TraceID, to.TraceID)
	require.Contains(t, rig.Next(t, seen), from.TraceID)
}

func TestTheCalledAppGetsASpanOfItsOwnWithoutAnExporter(t *testing.T) {
	t.Parallel()
	home, config := t.TempDir(), configuration("  tracing:\n    samplingRate: \"1\"\n")
	start(t, "callee", rig.Given{Home: home, Config: config, Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("Traceparent"))
	})}})
	caller := start(t, "caller", rig.Given{Home: home, Config: config})

	const trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-"
	const sent = trace + "00f067aa0ba902b7-01"
	a := caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "", "Traceparent: "+sent, "Tracestate: a=b")
	require.Equal(t, "a=b", a.Header.Get("Tracestate"))
	ofCaller, ofCallee := a.Header.Get("Traceparent"), a.Body
	require.Regexp(t, "^"+trace+"[0-9a-f]{16}-01$", ofCaller)
	require.Regexp(t, "^"+trace+"[0-9a-f]{16}-01$", ofCallee)
	require.NotContains(t, []string{sent, ofCaller}, ofCallee)
	require.Regexp(t, "^00-[0-9a-f]{32}-[0-9a-f]{16}-01$", caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "").Body)
}

func TestTraceOfAGRPCCall(t *testing.T) {
	t.Parallel()
	spans := newCollector(t)
	s := start(t, "app", rig.Given{Config: spans.tracing(), Resources: store("mem")})
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", "00-"+trace+"-00f067aa0ba902b7-01", "tracestate", "a=b", "baggage", "user=7")
	var header metadata.MD
	_, err := s.GetState(ctx, &runtimev1.GetStateRequest{StoreName: "mem", Key: "k"}, grpc.Header(&header))
	require.NoError(t, err)
	got := spans.span("app", "/dapr.proto.runtime.v1.Dapr/GetState")
	require.Equal(t, trace, got.TraceID)
	require.Equal(t, "mem", got.Tags["db.name"])
	for name, want := range map[string]string{"traceparent": "00-" + trace + "-" + got.ID + "-01", "tracestate": "a=b", "baggage": "user=7"} {
		require.Equal(t, []string{want}, header[name], name)
	}
	require.Len(t, header["grpc-trace-bin"], 1)
}

func TestExpectedErrorsAreNoFailuresInTraces(t *testing.T) {
	t.Parallel()
	home, spans := t.TempDir(), newCollector(t)
	start(t, "callee", rig.Given{Home: home, Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusConflict) })}})
	resources := component("s", "search.in-memory") + component("v", "vector.in-memory") + component("b", "binarystore.in-memory")
	s := start(t, "app", rig.Given{Home: home, Config: spans.tracing(), Resources: resources})
	hasFailed := func(name, status string) bool {
		_, failed := spans.spanWith("app", name, "dapr.status_code", status).Tags[zipkin.ErrorTag]
		return failed
	}

	for _, thing := range []struct{ path, body, describe string }{
		{"/v1.0-alpha1/search/s/indexes/i", "{}", http.MethodGet},
		{"/v1.0-alpha1/vector/v/collections/c", `{"dimensions": 3}`, http.MethodGet},
		{"/v1.0-alpha1/binarystore/b/f", "content", http.MethodHead},
	} {
		s.Call(http.MethodPost, thing.path, thing.body)
		s.Call(http.MethodPost, thing.path, thing.body)
		s.Call(thing.describe, thing.path+"-described", "")
		s.Call(http.MethodDelete, thing.path+"-deleted", "")
		require.False(t, hasFailed(thing.path, "409"), thing.path)
		require.False(t, hasFailed(thing.path+"-described", "404"), thing.path)
		require.False(t, hasFailed(thing.path+"-deleted", "404"), thing.path)
	}
	const createIndex = "/dapr.proto.runtime.v1.Dapr/CreateIndexAlpha1"
	in := new(emptypb.Empty)
	in.ProtoReflect().SetUnknown([]byte(wire("s", "i")))
	require.Error(t, s.Conn.Invoke(t.Context(), createIndex, in, new(emptypb.Empty)))
	require.False(t, hasFailed(createIndex, "6"))

	// Other errors are failures, and so is the same status from another app.
	s.Call(http.MethodPost, "/v1.0-alpha1/search/s/indexes/missing/query", "{}")
	require.True(t, hasFailed("/v1.0-alpha1/search/s/indexes/missing/query", "404"))
	s.Call(http.MethodGet, "/v1.0-alpha1/binarystore/b/missing", "")
	require.True(t, hasFailed("/v1.0-alpha1/binarystore/b/missing", "404"))
	s.Call(http.MethodPost, "/v1.0/invoke/callee/method/a", "")
	require.True(t, hasFailed("CallLocal/callee/a", "409"))
	_, err := s.InvokeService(t.Context(), &runtimev1.InvokeServiceRequest{
		Id: "callee", Message: &commonv1.InvokeRequest{Method: "b", HttpExtension: &commonv1.HTTPExtension{Verb: commonv1.HTTPExtension_POST}},
	})
	require.Error(t, err)
	require.True(t, hasFailed("CallLocal/callee/b", "6"))
}

func TestTraceOfAnEvent(t *testing.T) {
	t.Parallel()
	spans, seen := newCollector(t), make(chan string, 1)
	s := start(t, "app", rig.Given{
		Config: spans.tracing(), Resources: component("pubsub", "pubsub.in-memory") + subscriptionYAML("t", "/t", ""),
		Args: []string{"--app-port", httpApp(t, func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/t" {
				seen <- r.Header.Get("Traceparent")
			}
		})},
	})
	s.WaitLog("app is subscribed")
	s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", "1")
	published, received := spans.span("app", "/v1.0/publish/pubsub/t"), spans.span("app", "pubsub/t")
	require.Equal(t, []string{published.TraceID, published.ID, "CONSUMER"}, []string{received.TraceID, received.ParentID, received.Kind})
	require.Contains(t, rig.Next(t, seen), received.ID)
	require.Equal(t, "t", published.Tags["messaging.destination.name"])
}

func TestTracesGoToACollector(t *testing.T) {
	t.Parallel()
	spans := newCollector(t)
	s := start(t, "app", rig.Given{
		Env: []string{"TRACE_KEY=s3cret"}, Resources: store("mem"),
		Config: configuration("  tracing:\n    samplingRate: \"1\"\n    otel:\n      protocol: http\n      isSecure: false\n      endpointAddress: " + strings.TrimPrefix(spans.URL, "http://") +
			"\n      headers:\n      - name: api-key\n        envRef: TRACE_KEY\n"),
	})
	s.Call(http.MethodGet, "/v1.0/state/mem/k", "")
	require.Equal(t, "s3cret", spans.span("", "/v1.0/state/mem/k").Tags["key"])
	require.NotContains(t, s.Log(), "s3cret")
}

// Without tracing, the trace of the caller reaches the app unchanged. Without one, there is an ID for
// the log lines of the apps.
func TestTracingIsOff(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	start(t, "callee", rig.Given{Home: home, Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("Traceparent"))
	})}})
	caller := start(t, "caller", rig.Given{Home: home})
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	require.Equal(t, parent, caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "", "Traceparent: "+parent).Body)
	require.Regexp(t, "^00-[0-9a-f]{32}-[0-9a-f]{16}-00$", caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "").Body)
}

func TestBaggage(t *testing.T) {
	t.Parallel()
	s := start(t, "app", rig.Given{Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("Baggage"))
	})}})
	a := s.Call(http.MethodGet, "/v1.0/invoke/app/method/x", "", "Baggage: user=7,shop=north")
	require.Equal(t, "user=7,shop=north", a.Body)
	require.Equal(t, a.Body, a.Header.Get("Baggage"))
	for sent, want := range map[string]string{"nonsense": "", "": "", "user=7,,nonsense, shop=north": "user=7,shop=north"} {
		a = s.Call(http.MethodGet, "/v1.0/invoke/app/method/x", "", "Baggage: "+sent)
		require.Equal(t, http.StatusOK, a.Status, a.Body)
		require.Equal(t, want, a.Body)
		ctx := metadata.AppendToOutgoingContext(t.Context(), "baggage", sent)
		resp, err := s.InvokeService(ctx, &runtimev1.InvokeServiceRequest{Id: "app", Message: &commonv1.InvokeRequest{Method: "x"}})
		require.NoError(t, err)
		require.Equal(t, want, string(resp.GetData().GetValue()))
	}
}

func TestCollectorThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	spans := newCollector(t)
	spans.Close()
	s := start(t, "app", rig.Given{Config: spans.tracing(), Resources: store("mem")})
	for range 3 {
		s.Call(http.MethodGet, "/v1.0/state/mem/k", "")
		s.WaitLog("traces are lost")
	}
	s.stop()
	s.WaitLogOnce("traces are lost")
}

func TestInvalidSamplingRate(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Config: configuration("  tracing:\n    samplingRate: \"100%\"\n")})
	s.stop()
	s.WaitLogOnce("is not a number from 0 (no traces) to 1 (all); nothing is traced")
}
