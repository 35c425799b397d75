package tracing_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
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
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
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
	first.AddLink(trace.Link{
		SpanContext: trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}}),
		Attributes:  []attribute.KeyValue{attribute.String("why", "parent\xff")},
	})
	first.AddEvent("woke\xff")
	first.AddEvent("retry", trace.WithAttributes(attribute.Int("attempt", 2), attribute.StringSlice("hosts", []string{"\xff"})))
	first.RecordError(errors.New("no luck\xff"))
	first.SetStatus(codes.Error, "broken\xff")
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
	require.Equal(t, map[string]string{"a": `c:\d`, "n": "7", zipkin.ErrorTag: "broken\uFFFD"}, got[0].Tags)
	notes := got[0].Annotations
	require.Len(t, notes, 4)
	require.Equal(t, zipkin.Annotation{Timestamp: got[0].Timestamp, Value: `link 01000000000000000000000000000000-0200000000000000: {"why":"parent` + "\uFFFD" + `"}`}, notes[0])
	require.Equal(t, "woke\uFFFD", notes[1].Value)
	require.Contains(t, notes[2].Value, `retry: {"attempt":"2","hosts":`)
	require.Equal(t, `exception: {"exception.message":"no luck`+"\uFFFD"+`","exception.type":"*errors.errorString"}`, notes[3].Value)
	require.WithinDuration(t, time.Now(), time.UnixMicro(notes[3].Timestamp), time.Minute)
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
	require.Equal(t, []string{"\"quoted\"\n\uFFFD", "a=b", "broken\uFFFD", tracev1.Status_STATUS_CODE_ERROR.String(), tracev1.Span_SPAN_KIND_SERVER.String()},
		[]string{s.GetName(), s.GetTraceState(), s.GetStatus().GetMessage(), s.GetStatus().GetCode().String(), s.GetKind().String()})
	require.Equal(t, []byte{0x00, 0xf0, 0x67, 0xaa, 0x0b, 0xa9, 0x02, 0xb7}, s.GetParentSpanId())
	require.Len(t, s.GetTraceId(), 16)
	require.Len(t, s.GetSpanId(), 8)
	require.Len(t, s.GetAttributes(), 2)
	require.Equal(t, `c:\d`, s.GetAttributes()[0].GetValue().GetStringValue())
	require.EqualValues(t, 7, s.GetAttributes()[1].GetValue().GetIntValue())
	require.EqualValues(t, 0x301, s.GetFlags(), "sampled, and the caller is another process")
	require.Len(t, s.GetLinks(), 1)
	link := s.GetLinks()[0]
	require.Equal(t, []any{trace.TraceID{1}, trace.SpanID{2}, "parent\uFFFD"},
		[]any{trace.TraceID(link.GetTraceId()), trace.SpanID(link.GetSpanId()), link.GetAttributes()[0].GetValue().GetStringValue()})
	events := s.GetEvents()
	require.Len(t, events, 3)
	require.Equal(t, []string{"woke\uFFFD", "retry", "exception"}, []string{events[0].GetName(), events[1].GetName(), events[2].GetName()})
	require.EqualValues(t, 2, events[1].GetAttributes()[0].GetValue().GetIntValue())
	message := events[2].GetAttributes()[1]
	require.Equal(t, []string{"exception.message", "no luck\uFFFD"}, []string{message.GetKey(), message.GetValue().GetStringValue()})
	require.Equal(t, tracev1.Status_STATUS_CODE_UNSET, got[1].GetStatus().GetCode())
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
		span.AddLink(trace.Link{SpanContext: span.SpanContext()})
		span.RecordError(errors.New("no luck\xff"))
		span.End()
	}
	require.NoError(t, tracer.Close(t.Context()))
	spans := (<-collector.requests).GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()
	require.Len(t, spans, 2)
	require.Equal(t, "call", spans[1].GetName())
	require.Len(t, spans[1].GetLinks(), 1)
	require.Len(t, spans[1].GetEvents(), 1)
}

// zipkinServer passes each batch to receive, and returns the settings that send all spans there.
func zipkinServer(t *testing.T, receive func([]zipkin.Span)) resource.Tracing {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var spans []zipkin.Span
		if json.NewDecoder(r.Body).Decode(&spans) == nil {
			receive(spans)
		}
	}))
	t.Cleanup(server.Close)
	return resource.Tracing{SamplingRate: "1", Zipkin: resource.Zipkin{EndpointAddress: server.URL}}
}

func TestLongTextsAreCut(t *testing.T) {
	t.Parallel()
	batches := make(chan []zipkin.Span, 1)
	tracer := newTracer(t, zipkinServer(t, func(spans []zipkin.Span) { batches <- spans }))
	long := strings.Repeat("€", 100_000)
	_, _, span := tracer.Start(t.Context(), trace.SpanKindServer, long, tracing.Link{}, attribute.String("ours", long))
	span.SetAttributes(attribute.String("direct", long))
	tracing.End(span, errors.New(long))
	got, cut := (<-batches)[0], strings.Repeat("€", 1024/3)
	require.Equal(t, cut, got.Name)
	require.Equal(t, map[string]string{"ours": cut, zipkin.ErrorTag: cut, "direct": strings.Repeat("€", 1024)}, got.Tags)
	require.NoError(t, tracer.Close(t.Context()))
}

// While the server does not respond, the number of waiting spans is limited. The log counts the others.
func TestSlowServer(t *testing.T) {
	t.Parallel()
	response, received := make(chan struct{}), atomic.Int64{}
	var log lockedbuffer.Buffer
	tracer := newLoggingTracer(t, zipkinServer(t, func(spans []zipkin.Span) {
		<-response
		received.Add(int64(len(spans)))
	}), &log)
	call := func() {
		_, _, span := tracer.Start(t.Context(), trace.SpanKindServer, "call", tracing.Link{})
		span.End()
	}
	var calls sync.WaitGroup
	for range 5 {
		calls.Go(func() {
			for range 1000 {
				call()
			}
		})
	}
	calls.Wait()
	close(response)
	lostSpans := regexp.MustCompile(`traces are incomplete.* lostSpans=(\d+)`)
	accounted := func() int {
		n := int(received.Load())
		for _, line := range lostSpans.FindAllStringSubmatch(log.String(), -1) {
			lost, _ := strconv.Atoi(line[1])
			n += lost
		}
		return n
	}
	eventually.True(t, func() bool { return accounted() == 5000 }, "each span arrives or is counted")
	before := received.Load()
	require.LessOrEqual(t, before, int64(4096+512), "the queue and the first batch")
	call()
	eventually.True(t, func() bool { return received.Load() == before+1 }, "later spans arrive")
	require.NoError(t, tracer.Close(t.Context()))
}

func TestNewSettingsSendSpansElsewhere(t *testing.T) {
	t.Parallel()
	batches := make(chan []zipkin.Span, 1)
	var log lockedbuffer.Buffer
	tracer := newLoggingTracer(t, zipkinServer(t, func(spans []zipkin.Span) { batches <- spans }), &log)
	for _, step := range []struct {
		name string
		next resource.Tracing
	}{{"ToZipkin", resource.Tracing{SamplingRate: "1", Stdout: true}}, {"ToTheLog", resource.Tracing{}}} {
		_, _, span := tracer.Start(t.Context(), trace.SpanKindServer, step.name, tracing.Link{})
		span.End()
		config := resource.NewConfiguration()
		config.Spec.Tracing = step.next
		require.NoError(t, tracer.Apply(t.Context(), &resource.Settings{Configuration: config}))
	}
	require.False(t, tracer.On())
	require.Equal(t, "ToZipkin", (<-batches)[0].Name)
	require.Contains(t, log.String(), "ToTheLog")
	require.NotContains(t, log.String(), "ToZipkin")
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
