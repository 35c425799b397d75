package tracing

import (
	"context"
	"crypto/sha256"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// Long is a span that may outlive the process, such as that of a workflow. Its ID follows from Caller and Key, so
// every sidecar can give it children, and nothing needs to be stored.
type Long struct {
	// Caller is the parent. Unless its trace is recorded, there is no span.
	Caller Link
	// Key tells the span from the other children of its parent.
	Key string
}

func (l Long) id(parent trace.SpanContext) (id trace.SpanID) {
	sum := sha256.Sum256([]byte(parent.SpanID().String() + l.Key))
	copy(id[:], sum[:])
	id[0] |= 1 // never 0
	return id
}

// Resample returns the caller's trace context, marked as sampled if the sampling rate selects its trace. It is for
// long spans: an app without OpenTelemetry may mark all its calls as not sampled.
func (t *Tracer) Resample(caller Link) Link {
	if t == nil {
		return caller
	}
	p, parent := t.current.Load(), caller.context()
	if p == nil || !parent.IsValid() || parent.IsSampled() {
		return caller
	}
	if !p.selects(parent.TraceID()) {
		return caller
	}
	return newLink(parent.WithTraceFlags(parent.TraceFlags().WithSampled(true)))
}

// Restart begins a new trace for work that follows a long span, and returns the parent for that work. Its first span
// links to the long one, and the sampling rate decides anew. While tracing is off, only the IDs change.
func (t *Tracer) Restart(ctx context.Context, previous Long, name string, attributes ...attribute.KeyValue) Link {
	from := t.Within(previous).context()
	var p *provider
	if t != nil {
		p = t.current.Load()
	}
	switch {
	case p == nil && from.IsValid():
		return Link{Parent: newParent(newTraceID(), newSpanID(), from.TraceFlags())}
	case p == nil:
		return Link{}
	}
	options := []trace.SpanStartOption{trace.WithNewRoot(), trace.WithSpanKind(trace.SpanKindClient)}
	if from.IsValid() {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: from}))
	}
	_, span := p.tracer.Start(ctx, shorten(name), options...)
	setAttributes(span, attributes)
	span.End()
	return newLink(span.SpanContext())
}

// Within returns the trace context for the children of a long span. If there is no span, that is its caller's.
func (t *Tracer) Within(l Long) Link {
	if !t.On() {
		return l.Caller
	}
	p, parent := t.current.Load(), l.Caller.context()
	if p == nil || !p.records(parent) {
		return l.Caller
	}
	return newLink(parent.WithSpanID(l.id(parent)))
}

// Finish records a long span that has ended. A failure marks it as an error.
func (t *Tracer) Finish(ctx context.Context, l Long, name string, start, end time.Time, failure error, attributes ...attribute.KeyValue) {
	if t == nil {
		return
	}
	p, parent := t.current.Load(), l.Caller.context()
	if p == nil || !p.records(parent) {
		return
	}
	ctx = context.WithValue(trace.ContextWithRemoteSpanContext(ctx, parent), idKey{}, l.id(parent))
	_, span := p.tracer.Start(ctx, shorten(name), trace.WithSpanKind(trace.SpanKindServer), trace.WithTimestamp(start))
	setAttributes(span, attributes)
	markFailed(span, failure)
	span.End(trace.WithTimestamp(end))
}

type idKey struct{}

// ids gives spans random IDs, except those that Finish has chosen.
type ids struct{}

// NewIDs implements the SDK's IDGenerator.
func (ids) NewIDs(context.Context) (trace.TraceID, trace.SpanID) { return newTraceID(), newSpanID() }

// NewSpanID implements the SDK's IDGenerator.
func (ids) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	if id, ok := ctx.Value(idKey{}).(trace.SpanID); ok {
		return id
	}
	return newSpanID()
}
