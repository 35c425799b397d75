package tracing_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// bodySink starts a server that keeps the bodies of its requests, and may claim to be the local trace store.
func bodySink(t *testing.T, local bool) (address string, got *lockedbuffer.Buffer) {
	t.Helper()
	got = new(lockedbuffer.Buffer)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(got, r.Body) // the test misses the span
		if local {
			w.Header().Set(genai.LocalStoreHeader, "true")
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, got
}

func TestOnlyTheLocalStoreGetsUnsampledSpans(t *testing.T) {
	const low, high = "4bf92f3577b34da603ce929d0e0e4736", "4bf92f3577b34da6f3ce929d0e0e4736" // the second half decides
	for name, c := range map[string]struct {
		local            bool
		trace, flags     string
		stored, exported int
	}{
		"not sampled":         {true, low, "00", 3, 0},
		"with a random ID":    {true, low, "02", 3, 0},
		"sampled":             {true, high, "03", 3, 3},
		"beyond the rate":     {true, high, "00", 0, 0},
		"a request of a tool": {true, "00000000000000000000000000000001", "00", 0, 0},
		"the user's Zipkin":   {false, low, "00", 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var log lockedbuffer.Buffer
			store, stored := bodySink(t, c.local)
			collector, collected := bodySink(t, false)
			tracer := newLoggingTracer(t, resource.Tracing{
				SamplingRate: "0.5", Stdout: true, Zipkin: resource.Zipkin{EndpointAddress: store}, Otel: resource.Otel{Protocol: "http", EndpointAddress: collector},
			}, &log)
			ctx, link, span := tracer.Start(t.Context(), trace.SpanKindClient, "work-call", tracing.Link{Parent: "00-" + c.trace + "-00f067aa0ba902b7-" + c.flags, State: "a=b"})
			_, model, _ := tracer.StartGenAI(ctx, "work-model")
			model.End()
			span.End()
			tracer.Finish(ctx, tracing.Long{Caller: link}, "work-long", time.Now(), time.Now(), nil)
			require.NoError(t, tracer.Close(t.Context()))

			assert.Equal(t, tracing.Link{Parent: "00-" + c.trace + "-" + span.SpanContext().SpanID().String() + "-" + c.flags, State: "a=b"}, link)
			assert.Equal(t, c.stored, strings.Count(stored.String(), "work-"))
			assert.Equal(t, c.exported, strings.Count(collected.String(), "work-"))
			assert.Equal(t, c.exported, strings.Count(log.String(), "work-"))
		})
	}
}

func TestUnsampledSpansLeaveRoomForSampledOnes(t *testing.T) {
	address, got := bodySink(t, false)
	tracer := newTracer(t, resource.Tracing{SamplingRate: "1", Zipkin: resource.Zipkin{EndpointAddress: address}})
	for range 5000 {
		_, _, span := tracer.Start(t.Context(), trace.SpanKindClient, "other", tracing.Link{Parent: strings.TrimSuffix(caller, "1") + "0"})
		span.End()
	}
	_, _, span := tracer.Start(t.Context(), trace.SpanKindClient, "wanted", tracing.Link{Parent: caller})
	span.End()
	require.NoError(t, tracer.Close(t.Context()))
	assert.Contains(t, got.String(), "wanted")
}
