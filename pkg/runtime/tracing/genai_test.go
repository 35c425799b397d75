package tracing_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// No span ends in this test, so nothing is sent to its addresses.
func TestWhereMessagesAreRecorded(t *testing.T) {
	here := zipkinServer(t, func([]zipkin.Span) {}).Zipkin
	elsewhere := resource.Zipkin{EndpointAddress: "http://zipkin.invalid/api/v2/spans"}
	for name, tt := range map[string]struct {
		spec      resource.Tracing
		variable  string
		inCluster bool
		want      bool
	}{
		"on this machine":           {spec: resource.Tracing{Zipkin: here}, want: true},
		"turned off":                {spec: resource.Tracing{Zipkin: here, RecordMessages: new(false)}},
		"another Zipkin":            {spec: resource.Tracing{Zipkin: elsewhere}},
		"also a collector":          {spec: resource.Tracing{Zipkin: here, Otel: resource.Otel{Protocol: "http", EndpointAddress: here.EndpointAddress}}},
		"a collector in a variable": {spec: resource.Tracing{Zipkin: here, Otel: resource.Otel{Protocol: "http"}}, variable: "OTEL_EXPORTER_OTLP_ENDPOINT"},
		"also the log":              {spec: resource.Tracing{Zipkin: here, Stdout: true}},
		"in a cluster":              {spec: resource.Tracing{Zipkin: here}, inCluster: true},
		"standalone in a pod":       {spec: resource.Tracing{Zipkin: here}, variable: "KUBERNETES_SERVICE_HOST"},
		"asked for in a cluster":    {spec: resource.Tracing{Zipkin: elsewhere, RecordMessages: new(true)}, inCluster: true, want: true},
	} {
		config := resource.NewConfiguration()
		config.Spec.Tracing = tt.spec
		config.Spec.Tracing.SamplingRate = "1"
		env := resource.Env{LookupEnv: func(key string) (string, bool) {
			if key != tt.variable {
				return "", false
			}
			return here.EndpointAddress, true
		}}
		tracer := tracing.New(tracing.Options{Env: env, InCluster: tt.inCluster, Log: telemetry.Discard()})
		require.NoError(t, tracer.Apply(t.Context(), &resource.Settings{Configuration: config}))
		ctx, _, _ := tracer.Start(t.Context(), trace.SpanKindClient, "converse", tracing.Link{})
		_, span, limit := tracer.StartGenAI(ctx, "chat")
		require.True(t, span.IsRecording(), name)
		require.Equal(t, tt.want, limit == genai.MaxContent, name)
		require.NoError(t, tracer.Close(t.Context()))
	}
}

func TestOnlyTheLocalStoreGetsMessagesByDefault(t *testing.T) {
	t.Parallel()
	for _, local := range []bool{true, false} {
		var got lockedbuffer.Buffer
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(&got, r.Body) // the test misses the span
			if local {
				w.Header().Set(genai.LocalStoreHeader, "true")
			}
		}))
		tracer := newTracer(t, resource.Tracing{SamplingRate: "1", Zipkin: resource.Zipkin{EndpointAddress: server.URL}})
		_, span, _ := tracer.StartGenAI(tracing.NewContext(t.Context(), tracing.Link{Parent: caller}), "tools/call", attribute.String(genai.ErrorType, genai.ToolError))
		span.SetAttributes(attribute.String(genai.ToolArguments, `"Ann"`))
		tracing.End(span, errors.New("Ann is unknown"))
		require.NoError(t, tracer.Close(t.Context()))
		server.Close()
		require.Contains(t, got.String(), genai.ToolError)
		require.Equal(t, map[bool]int{true: 2}[local], strings.Count(got.String(), "Ann"))
	}
}

func TestRequestsWithMessagesStaySmall(t *testing.T) {
	t.Parallel()
	var whole, largest atomic.Int64
	content := strings.Repeat("x", genai.MaxContent)
	spec := zipkinServer(t, func(spans []zipkin.Span) {
		largest.Store(max(largest.Load(), int64(len(spans)*len(content))))
		for _, s := range spans {
			if s.Tags[genai.InputMessages] == content {
				whole.Add(1)
			}
		}
	})
	spec.RecordMessages = new(true)
	tracer := newTracer(t, spec)
	for range 130 {
		_, span, _ := tracer.StartGenAI(tracing.NewContext(t.Context(), tracing.Link{Parent: caller}), "chat")
		span.SetAttributes(attribute.String(genai.InputMessages, content))
		span.End()
	}
	eventually.True(t, func() bool { return whole.Load() == 130 }, "all messages arrive whole")
	require.Less(t, largest.Load(), int64(3<<20))
	require.NoError(t, tracer.Close(t.Context()))
}
