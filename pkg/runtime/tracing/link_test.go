package tracing_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

func TestSeveralTracestateFields(t *testing.T) {
	fields := []string{"a=1,b=2", "c=3"}
	for _, rate := range []string{"0", "1"} {
		tracer := newTracer(t, resource.Tracing{SamplingRate: rate, Stdout: true})
		for _, link := range []tracing.Link{
			tracing.FromHeader(http.Header{"Traceparent": {caller}, "Tracestate": fields}),
			tracing.FromMetadata(metadata.MD{"traceparent": {caller}, "tracestate": fields}),
		} {
			_, passed, span := tracer.Start(t.Context(), trace.SpanKindClient, "call", link)
			span.End()
			require.Equal(t, "a=1,b=2,c=3", passed.State)
		}
		require.NoError(t, tracer.Close(t.Context()))
	}
}
