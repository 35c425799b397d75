package tracing

import (
	"context"
	"errors"
	"net"
	"net/url"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
)

// ASP.NET Core without OpenTelemetry marks all its calls as not sampled. The local trace store gets their spans anyway.
// The flag is forwarded as it has arrived, so the collectors of this sidecar, of later sidecars and of apps still follow
// the caller's decision.

// Sampled reports whether a trace context is valid, and asks collectors to record its trace.
func (l Link) Sampled() bool { return l.context().IsSampled() }

// mayUseLocalStore reports whether the Zipkin address can be that of the local trace store.
func (t *Tracer) mayUseLocalStore(spec resource.Tracing) bool {
	inCluster := t.o.InCluster || t.variable("KUBERNETES_SERVICE_HOST") != ""
	server, err := url.Parse(spec.Zipkin.EndpointAddress)
	return !inCluster && err == nil && freeport.IsLoopback(server.Hostname())
}

// isLocalStore asks the server with an empty request, because collectors and tunnels listen on Zipkin's port too. The
// result is not kept, because the port can get another owner. An error means that the server cannot be reached.
func (e *zipkinExporter) isLocalStore(ctx context.Context) (bool, error) {
	header, err := e.post(ctx, []byte("[]"))
	if errors.As(err, new(net.Error)) { // Another server may refuse an empty list, which is no failure.
		return false, err
	}
	return header.Get(genai.LocalStoreHeader) != "", nil
}

// records reports whether the children of a span are recorded, for any destination.
func (p *provider) records(parent trace.SpanContext) bool {
	if parent.IsSampled() {
		return true
	}
	return p.keepsUnsampled && parent.IsValid() && p.selects(parent.TraceID()) && parent.TraceID().String() != symptom.IntrospectionTraceID
}

// selects reports whether the sampling rate selects a trace. All sidecars with the same rate agree on that.
func (p *provider) selects(id trace.TraceID) bool {
	return p.byRate.ShouldSample(sdktrace.SamplingParameters{TraceID: id}).Decision == sdktrace.RecordAndSample
}

// ShouldSample implements sdktrace.Sampler.
func (p *provider) ShouldSample(span sdktrace.SamplingParameters) sdktrace.SamplingResult {
	parent := trace.SpanContextFromContext(span.ParentContext)
	decision := sdktrace.Drop
	switch {
	case !parent.IsValid():
		return p.byRate.ShouldSample(span)
	case parent.IsSampled():
		decision = sdktrace.RecordAndSample
	case p.records(parent):
		decision = sdktrace.RecordOnly
	}
	return sdktrace.SamplingResult{Decision: decision, Tracestate: parent.TraceState()}
}

// Description implements sdktrace.Sampler.
func (p *provider) Description() string { return p.byRate.Description() }

// localStoreExporter discards spans unless its server is the local trace store.
type localStoreExporter struct{ *zipkinExporter }

// ExportSpans implements sdktrace.SpanExporter.
func (e localStoreExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if local, err := e.isLocalStore(ctx); !local {
		return err
	}
	return e.zipkinExporter.ExportSpans(ctx, spans)
}

// asSampled gets a span past the SDK's batch processor, which drops those that are not sampled.
type asSampled struct{ sdktrace.ReadOnlySpan }

// SpanContext implements sdktrace.ReadOnlySpan.
func (s asSampled) SpanContext() trace.SpanContext {
	return s.ReadOnlySpan.SpanContext().WithTraceFlags(trace.FlagsSampled)
}
