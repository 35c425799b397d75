package tracing_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

func TestCallsHaveAnIDWhileTracingIsOff(t *testing.T) {
	seen := make(map[trace.TraceID]bool)
	for range 2 {
		_, link, span := tracing.New(tracing.Options{}).Start(t.Context(), trace.SpanKindClient, "call", tracing.Link{})
		require.False(t, span.SpanContext().IsValid())
		context := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(t.Context(), &link))
		require.True(t, context.IsValid(), link.Parent)
		require.False(t, context.IsSampled())
		seen[context.TraceID()] = true
	}
	require.Len(t, seen, 2)
}

func TestTracingThatIsOffAllocatesNothing(t *testing.T) {
	ctx, tracer := t.Context(), newTracer(t, resource.Tracing{SamplingRate: "0", Stdout: true})
	allocations := func(from tracing.Link) int {
		return int(testing.AllocsPerRun(100, func() {
			traced, _, span := tracer.Start(ctx, trace.SpanKindClient, "call", from, attribute.String("a", "b"))
			tracing.Describe(traced, "name", attribute.String("c", "d"))
			tracing.SetStatus(span, http.StatusNotFound, attribute.String("e", "f"))
			tracing.End(span, http.ErrAbortHandler)
		}))
	}
	require.Zero(t, allocations(tracing.Link{Parent: caller}))
	require.Equal(t, 1, allocations(tracing.Link{}), "the new traceparent")
}

func TestOnlyTheCallerNamesTheParent(t *testing.T) {
	tracer := newTracer(t, resource.Tracing{SamplingRate: "1"})
	ctx, _, outer := tracer.Start(t.Context(), trace.SpanKindClient, "outer", tracing.Link{})
	_, _, inner := tracer.Start(ctx, trace.SpanKindConsumer, "inner", tracing.Link{})
	require.NotEqual(t, outer.SpanContext().TraceID(), inner.SpanContext().TraceID())
}

func TestSampling(t *testing.T) {
	for name, tt := range map[string]struct {
		share, caller string
		sampled       int // of 1000
	}{
		"all":                       {"1", "", 1000},
		"a tenth":                   {"0.1", "", 100},
		"the caller has a trace":    {"0.1", caller, 1000},
		"the caller wants no trace": {"1", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00", 0},
		"the caller is wrong":       {"1", "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-00", 1000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tracer := newTracer(t, resource.Tracing{SamplingRate: tt.share})
			sampled := 0
			for range 1000 {
				_, link, span := tracer.Start(t.Context(), trace.SpanKindClient, "call", tracing.Link{Parent: tt.caller})
				if span.IsRecording() {
					sampled++
				}
				next := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(t.Context(), &link))
				require.Equal(t, span.SpanContext().SpanID(), next.SpanID())
				require.Equal(t, span.IsRecording(), next.IsSampled())
			}
			require.InDelta(t, tt.sampled, sampled, 60)
			require.NoError(t, tracer.Close(t.Context()))
		})
	}
}
