package tracing_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestExportersNoticeASilentCollector(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	var group sync.WaitGroup
	group.Go(func() { t.Run("grpc", silentGRPCCollector) })
	group.Go(func() { t.Run("http", silentHTTPCollector) })
	group.Wait()
}

func endSpan(t *testing.T, tracer *tracing.Tracer, name string) {
	t.Helper()
	_, _, span := tracer.Start(t.Context(), trace.SpanKindServer, name, tracing.Link{})
	span.End()
}

func silentGRPCCollector(t *testing.T) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, collector := grpc.NewServer(), grpcCollector{requests: make(chan *collectorv1.ExportTraceServiceRequest, 1000)}
	collectorv1.RegisterTraceServiceServer(server, collector)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	cable := servers.NewCable(t, l.Addr().String())
	tracer := newTracer(t, resource.Tracing{SamplingRate: "1", Otel: resource.Otel{EndpointAddress: cable.Address, Protocol: "grpc"}})
	defer tracer.Close(t.Context())
	arrives := func(name string) func() bool {
		return func() bool {
			endSpan(t, tracer, name)
			return len(collector.requests) > 0 && strings.Contains((<-collector.requests).String(), name)
		}
	}
	eventually.True(t, arrives("before-silence"), "a span arrives")
	cable.Forget(t)
	eventually.True(t, arrives("after-silence"), "a span arrives over a new connection")
}

func silentHTTPCollector(t *testing.T) {
	t.Helper()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			servers.Vanish(t, w)
		}
	}))
	defer server.Close()
	var log lockedbuffer.Buffer
	otel := resource.Otel{EndpointAddress: server.URL, Protocol: "http", Timeout: resource.Duration(eventually.Limit)}
	tracer := newLoggingTracer(t, resource.Tracing{SamplingRate: "1", Otel: otel}, &log)
	defer tracer.Close(t.Context())
	endSpan(t, tracer, "only")
	eventually.True(t, func() bool {
		return requests.Load() > 1 || strings.Contains(log.String(), "connection timed out") // a busy machine can leave no time for the retry
	}, "the exporter gives up its connection")
}
