package tracing_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/zipkin"
	"github.com/hyperdapr/dapr/test/lockedbuffer"
)

// newTracer returns a Tracer of the app "shop" with the settings.
func newTracer(tb testing.TB, spec resource.Tracing) *tracing.Tracer {
	tb.Helper()
	return newLoggingTracer(tb, spec, io.Discard)
}

func newLoggingTracer(tb testing.TB, spec resource.Tracing, log io.Writer) *tracing.Tracer {
	tb.Helper()
	config := resource.NewConfiguration()
	config.Spec.Tracing = spec
	t := tracing.New(tracing.Options{AppID: "shop", Env: resource.Env{LookupEnv: func(string) (string, bool) { return "", false }}, Log: slog.New(slog.NewTextHandler(log, nil))})
	require.NoError(tb, t.Apply(tb.Context(), &resource.Settings{Configuration: config}))
	return t
}

const caller = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

// sent returns the body in which two spans arrive at a server.
func sent(t *testing.T, spec func(address string) resource.Tracing) []byte {
	t.Helper()
	bodies := make(chan []byte, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- body
	}))
	defer server.Close()
	tracer := newTracer(t, spec(server.URL))
	_, _, first := tracer.Start(t.Context(), trace.SpanKindServer, "\"quoted\"\n\xff", tracing.Link{Parent: caller, State: "a=b"}, attribute.String("a", `c:\d`), attribute.Int("n", 6))
	first.SetAttributes(attribute.Int("n", 7))
	first.SetStatus(codes.Error, "broken")
	first.End()
	first.End()
	_, _, second := tracer.Start(t.Context(), trace.SpanKindInternal, "second", tracing.Link{})
	second.End()
	require.NoError(t, tracer.Close(t.Context()))
	return <-bodies
}

func TestZipkinFormat(t *testing.T) {
	t.Parallel()
	body := sent(t, func(address string) resource.Tracing {
		return resource.Tracing{SamplingRate: "1", Zipkin: resource.Zipkin{EndpointAddress: address}}
	})
	var got []zipkin.Span
	require.NoError(t, json.Unmarshal(body, &got), "%s", body)
	require.Len(t, got, 2)
	require.Equal(t, []string{"\"quoted\"\n\uFFFD", "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7", "SERVER", "shop"},
		[]string{got[0].Name, got[0].TraceID, got[0].ParentID, got[0].Kind, got[0].Service()})
	require.Equal(t, map[string]string{"a": `c:\d`, "n": "7", zipkin.ErrorTag: "broken"}, got[0].Tags)
	require.Equal(t, []string{"second", "", "", "shop"}, []string{got[1].Name, got[1].ParentID, got[1].Kind, got[1].Service()})
	require.Empty(t, got[1].Tags)
	require.Positive(t, got[1].Duration)
	require.WithinDuration(t, time.Now(), time.UnixMicro(got[1].Timestamp), time.Minute)
}

func TestOpenTelemetryFormat(t *testing.T) {
	t.Parallel()
	body := sent(t, func(address string) resource.Tracing {
		return resource.Tracing{SamplingRate: "1", Otel: resource.Otel{EndpointAddress: address, Protocol: "http"}}
	})
	req := new(collectorv1.ExportTraceServiceRequest)
	require.NoError(t, proto.Unmarshal(body, req))
	app := req.GetResourceSpans()[0].GetResource().GetAttributes()
	require.Equal(t, []string{"service.name", "shop"}, []string{app[0].GetKey(), app[0].GetValue().GetStringValue()})
	got := req.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()
	require.Len(t, got, 2)
	s := got[0]
	require.Empty(t, s.ProtoReflect().GetUnknown())
	require.Equal(t, []string{"\"quoted\"\n\uFFFD", "a=b", "broken", tracev1.Status_STATUS_CODE_ERROR.String(), tracev1.Span_SPAN_KIND_SERVER.String()},
		[]string{s.GetName(), s.GetTraceState(), s.GetStatus().GetMessage(), s.GetStatus().GetCode().String(), s.GetKind().String()})
	require.Equal(t, []byte{0x00, 0xf0, 0x67, 0xaa, 0x0b, 0xa9, 0x02, 0xb7}, s.GetParentSpanId())
	require.Len(t, s.GetTraceId(), 16)
	require.Len(t, s.GetSpanId(), 8)
	require.Len(t, s.GetAttributes(), 2)
	require.Equal(t, `c:\d`, s.GetAttributes()[0].GetValue().GetStringValue())
	require.EqualValues(t, 7, s.GetAttributes()[1].GetValue().GetIntValue())
	require.EqualValues(t, 0x301, s.GetFlags(), "sampled, and the caller is another process")
	require.Nil(t, got[1].GetStatus())
	require.Empty(t, got[1].GetParentSpanId())
	require.Greater(t, got[1].GetEndTimeUnixNano(), got[1].GetStartTimeUnixNano())
	require.WithinDuration(t, time.Now(), time.Unix(0, int64(got[1].GetStartTimeUnixNano())), time.Minute)
}

// grpcCollector is a collector that gets one request.
type grpcCollector struct {
	collectorv1.UnimplementedTraceServiceServer
	requests chan *collectorv1.ExportTraceServiceRequest
}

func (c grpcCollector) Export(_ context.Context, r *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
	c.requests <- r
	return new(collectorv1.ExportTraceServiceResponse), nil
}

func TestOpenTelemetryOverGRPC(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, collector := grpc.NewServer(), grpcCollector{requests: make(chan *collectorv1.ExportTraceServiceRequest, 1)}
	collectorv1.RegisterTraceServiceServer(server, collector)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	tracer := newTracer(t, resource.Tracing{SamplingRate: "1", Otel: resource.Otel{EndpointAddress: l.Addr().String(), Protocol: "grpc"}})
	for range 2 {
		_, _, span := tracer.Start(t.Context(), trace.SpanKindServer, "call", tracing.Link{})
		span.End()
	}
	require.NoError(t, tracer.Close(t.Context()))
	spans := (<-collector.requests).GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()
	require.Len(t, spans, 2)
	require.Equal(t, "call", spans[1].GetName())
}

// Full batches are sent at once, and their memory is used again.
func TestManySpans(t *testing.T) {
	t.Parallel()
	var received, wrong atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var spans []zipkin.Span
		if json.NewDecoder(r.Body).Decode(&spans) != nil {
			wrong.Add(1)
		}
		received.Add(int64(len(spans)))
	}))
	defer server.Close()
	tracer := newTracer(t, resource.Tracing{SamplingRate: "1", Zipkin: resource.Zipkin{EndpointAddress: server.URL}})
	const batches, spans, size = 20, 3, 100 << 10 // three spans are a full batch
	for n := range int64(batches) {
		var calls sync.WaitGroup
		for range spans {
			calls.Go(func() {
				ctx, _, span := tracer.Start(t.Context(), trace.SpanKindServer, strings.Repeat("x", size), tracing.Link{})
				calls.Go(func() { span.End() })
				tracing.Describe(ctx, "", attribute.String("too late", "perhaps"))
			})
		}
		calls.Wait()
		require.Eventually(t, func() bool { return received.Load() == (n+1)*spans }, 10*time.Second, time.Millisecond)
	}
	require.NoError(t, tracer.Close(t.Context()))
	require.Zero(t, wrong.Load())
}

// While the server does not answer, the memory for spans is limited.
func TestSlowServer(t *testing.T) {
	t.Parallel()
	answer, size := make(chan struct{}), atomic.Int64{}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		<-answer
		n, _ := io.Copy(io.Discard, r.Body)
		size.Add(n)
	}))
	defer server.Close()
	var log lockedbuffer.Buffer
	tracer := newLoggingTracer(t, resource.Tracing{SamplingRate: "1", Zipkin: resource.Zipkin{EndpointAddress: server.URL}}, &log)
	for range 100 {
		_, _, span := tracer.Start(t.Context(), trace.SpanKindServer, strings.Repeat("x", 100<<10), tracing.Link{})
		span.End()
	}
	close(answer)
	require.NoError(t, tracer.Close(t.Context()))
	require.Less(t, size.Load(), int64(5<<20))
	require.Greater(t, size.Load(), int64(1<<20))
	require.Regexp(t, `traces are incomplete.* lostSpans=\d\d`, log.String())
}

func TestPathOfTheCollector(t *testing.T) {
	t.Parallel()
	paths := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { paths <- r.URL.Path }))
	defer server.Close()
	for address, want := range map[string]string{
		server.Listener.Addr().String(): "/v1/traces", server.URL: "/v1/traces", server.URL + "/": "/v1/traces", server.URL + "/otlp/spans": "/otlp/spans",
	} {
		tracer := newTracer(t, resource.Tracing{SamplingRate: "1", Otel: resource.Otel{EndpointAddress: address, Protocol: "http"}})
		_, _, span := tracer.Start(t.Context(), trace.SpanKindServer, "call", tracing.Link{})
		span.End()
		require.NoError(t, tracer.Close(t.Context()))
		require.Equal(t, want, <-paths, address)
	}
}
