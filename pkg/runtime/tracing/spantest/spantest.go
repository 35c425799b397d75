// Package spantest collects the spans of a tracer in a test.
package spantest

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// Parent is the ID of the span in the context that Start returns.
const Parent = "00f067aa0ba902b7"

// Start returns the context of a sampled request, and a tracer. finish closes the tracer and returns its spans.
func Start(t *testing.T, recordMessages bool) (_ context.Context, _ *tracing.Tracer, finish func() []zipkin.Span) {
	t.Helper()
	var mu sync.Mutex
	var all []zipkin.Span
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var spans []zipkin.Span
		_ = json.NewDecoder(r.Body).Decode(&spans) // the test misses them
		mu.Lock()
		defer mu.Unlock()
		all = append(all, spans...)
	}))
	t.Cleanup(server.Close)
	config := resource.NewConfiguration()
	config.Spec.Tracing = resource.Tracing{SamplingRate: "1", RecordMessages: &recordMessages, Zipkin: resource.Zipkin{EndpointAddress: server.URL}}
	tracer := tracing.New(tracing.Options{AppID: "shop", Log: telemetry.Discard()})
	require.NoError(t, tracer.Apply(t.Context(), &resource.Settings{Configuration: config}))
	return tracing.NewContext(t.Context(), tracing.Link{Parent: "00-4bf92f3577b34da6a3ce929d0e0e4736-" + Parent + "-01"}), tracer, func() []zipkin.Span {
		require.NoError(t, tracer.Close(t.Context()))
		mu.Lock()
		defer mu.Unlock()
		return all
	}
}
