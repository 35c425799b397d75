package tracing

import (
	"context"
	"maps"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// StartGenAI starts the span of a call of a model or a tool. Its parent is the trace context of NewContext, or else the
// span of ctx. Unless its trace is recorded, there is no span. The returned context has the new span in both forms.
//
// contentLimit is the number of bytes that each attribute with messages, arguments or results may have. It is 0 if they
// must not be recorded. Set them on the span itself, because Describe cuts them.
func (t *Tracer) StartGenAI(ctx context.Context, name string, attributes ...attribute.KeyValue) (_ context.Context, _ trace.Span, contentLimit int) {
	if t == nil {
		return ctx, noSpan, 0
	}
	p, parent := t.current.Load(), FromContext(ctx).context()
	if !parent.IsValid() {
		parent = trace.SpanContextFromContext(ctx)
	}
	if p == nil || !p.records(parent) {
		return ctx, noSpan, 0
	}
	ctx, span := p.genAI.Start(trace.ContextWithSpanContext(ctx, parent), shorten(name), trace.WithSpanKind(trace.SpanKindClient))
	setAttributes(span, attributes)
	return NewContext(ctx, newLink(span.SpanContext())), span, p.contentLimit
}

// recordsMessages reports whether spans get the content of calls. By default they do only if it stays on a developer's
// machine. A collector forwards spans even if it listens on loopback, and logs are often shipped.
func (t *Tracer) recordsMessages(spec resource.Tracing) bool {
	if spec.RecordMessages != nil {
		return *spec.RecordMessages
	}
	exported := spec.Stdout || spec.Otel.EndpointAddress != "" || t.endpointOfVariables() != ""
	return !exported && t.mayUseLocalStore(spec)
}

// keepContentLocal removes the content from spans unless the server is the local trace store.
func (e *zipkinExporter) keepContentLocal(ctx context.Context, spans []zipkin.Span) {
	if !slices.ContainsFunc(spans, func(s zipkin.Span) bool {
		return genai.HasContent(s.Tags) || s.Tags[genai.ErrorType] == genai.ToolError
	}) {
		return
	}
	if local, _ := e.isLocalStore(ctx); local { // The export reports a server that cannot be reached.
		return
	}
	for _, s := range spans {
		maps.DeleteFunc(s.Tags, func(name, _ string) bool { return genai.IsContent(name) || name == genai.OmittedMessages })
		if s.Tags[genai.ErrorType] == genai.ToolError {
			s.Tags[zipkin.ErrorTag] = genai.ToolFailed
		}
	}
}
