package tracing

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// busyExporter calls during in each request.
type busyExporter struct {
	*tracetest.InMemoryExporter
	during func()
}

func (e *busyExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	e.during()
	return e.InMemoryExporter.ExportSpans(ctx, spans)
}

func TestABatchHasATimerOnlyWhileSpansWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exporter := &busyExporter{InMemoryExporter: tracetest.NewInMemoryExporter()}
		b := (&Tracer{o: Options{Log: telemetry.Discard()}}).newBatch(exporter, "a test")
		provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(b))
		defer provider.Shutdown(t.Context())
		endSpan := func() {
			_, span := provider.Tracer("").Start(t.Context(), "call")
			span.End()
		}
		exporter.during = sync.OnceFunc(endSpan)

		endSpan()
		time.Sleep(3 * sendEvery)

		require.Len(t, exporter.GetSpans(), 2)
		require.False(t, b.flushPending.Load())
	})
}
