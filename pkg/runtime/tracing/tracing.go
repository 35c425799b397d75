// Package tracing makes the spans of the sidecar with OpenTelemetry's SDK and sends them where the
// Configuration says. It passes the trace context from the caller's request to whatever the sidecar calls.
package tracing

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Options configure a Tracer.
type Options struct {
	// AppID names the app in its spans, unless OTEL_SERVICE_NAME or OTEL_RESOURCE_ATTRIBUTES does.
	AppID string
	// Namespace is that of the sidecar. Spans have it outside a cluster, where all projects share one trace store.
	Namespace string
	// Env resolves the headers for the collector, and reads environment variables.
	Env resource.Env
	// InCluster says that the sidecar runs in Kubernetes mode, where spans have messages only if the Configuration asks.
	InCluster bool
	// Hide removes secrets from the error of a span before that is exported. It may be nil.
	Hide func(string) string
	Log  *slog.Logger
}

// Tracer makes spans. A nil Tracer makes none. It is safe for concurrent use.
type Tracer struct {
	o       Options
	current atomic.Pointer[provider] // nil while tracing is off
}

// provider makes the spans for one version of the settings.
type provider struct {
	spec    resource.Tracing
	byRate  sdktrace.Sampler
	tracer  trace.Tracer
	batches []*batch // one for each exporter; without any, spans only give their IDs to the called side
	// genAI makes the spans of StartGenAI. contentLimit is the size of their attributes with content, or 0 for none.
	genAI        trace.Tracer
	contentLimit int
	// keepsUnsampled says that one of the batches takes the spans that are not sampled.
	keepsUnsampled bool
}

// New returns a Tracer. It makes spans after Apply.
func New(o Options) *Tracer { return &Tracer{o: o} }

// flushTime is how long the sidecar waits at its end, or after a change of the settings, until
// the last spans are sent.
const flushTime = 2 * time.Second

// Apply replaces the settings. Spans that have ended are still sent to where they belong.
func (t *Tracer) Apply(ctx context.Context, s *resource.Settings) error {
	old, spec := t.current.Load(), s.Configuration.Spec.Tracing
	if old != nil && reflect.DeepEqual(old.spec, spec) {
		return nil
	}
	share, on, err := t.sampling(spec)
	if err != nil {
		return err
	}
	var next *provider
	if on {
		next = t.newProvider(ctx, spec, share)
	}
	t.current.Store(next)
	return old.close(ctx)
}

// newProvider samples a share of the traces that begin here. For a trace that the caller has begun, the
// caller has decided that.
func (t *Tracer) newProvider(ctx context.Context, spec resource.Tracing, share float64) *provider {
	app := t.app()
	p := &provider{spec: spec, byRate: sdktrace.TraceIDRatioBased(share), batches: t.batches(ctx, spec, app), keepsUnsampled: t.mayUseLocalStore(spec)}
	newTracer := func(longest int) (_ trace.Tracer, limit int) {
		limits := sdktrace.NewSpanLimits()
		if limits.AttributeValueLengthLimit < 0 {
			limits.AttributeValueLengthLimit = longest
		}
		sdk := sdktrace.NewTracerProvider(
			sdktrace.WithSampler(p), sdktrace.WithResource(app), sdktrace.WithRawSpanLimits(limits),
			sdktrace.WithIDGenerator(ids{}),
		)
		for _, b := range p.batches {
			sdk.RegisterSpanProcessor(b)
		}
		return sdk.Tracer("dapr"), min(longest, limits.AttributeValueLengthLimit)
	}
	p.tracer, _ = newTracer(longestText)
	p.genAI = p.tracer
	if t.recordsMessages(spec) {
		p.genAI, p.contentLimit = newTracer(genai.MaxContent)
	}
	return p
}

// close sends the last spans. The SDK's provider would stop one batch after another, and skip the
// rest after a server that does not respond.
func (p *provider) close(ctx context.Context) error {
	if p == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTime)
	defer cancel()
	var stopping sync.WaitGroup
	for _, b := range p.batches {
		stopping.Go(func() { _ = b.Shutdown(ctx) }) // the app works without traces
	}
	stopping.Wait()
	return nil
}

// Close sends the last spans.
func (t *Tracer) Close(ctx context.Context) error { return t.current.Swap(nil).close(ctx) }

// Start starts a span that the caller's trace context has caused. It returns the context to pass
// on to the called side. End the span with End. While tracing is off, there is no span, and the
// caller's context is passed on. Without one, the called side still gets an ID, with which apps mark
// their log lines.
func (t *Tracer) Start(ctx context.Context, kind trace.SpanKind, name string, caller Link, attributes ...attribute.KeyValue) (context.Context, Link, trace.Span) {
	if t == nil {
		return ctx, caller, noSpan
	}
	p := t.current.Load()
	if p == nil {
		if caller.Parent == "" {
			caller.Parent = newParent(newTraceID(), newSpanID(), 0)
		}
		return ctx, caller, noSpan
	}
	ctx = trace.ContextWithRemoteSpanContext(ctx, caller.context()) // also an empty one: only the caller names the parent
	ctx, span := p.tracer.Start(ctx, shorten(name), trace.WithSpanKind(kind))
	setAttributes(span, attributes)
	return ctx, newLink(span.SpanContext()), span
}

// newTraceID returns a random ID, which is never 0.
func newTraceID() (id trace.TraceID) {
	binary.BigEndian.PutUint64(id[:8], rand.Uint64())
	binary.BigEndian.PutUint64(id[8:], rand.Uint64()|1)
	return id
}

// newSpanID returns a random ID, which is never 0.
func newSpanID() (id trace.SpanID) {
	binary.BigEndian.PutUint64(id[:], rand.Uint64()|1)
	return id
}

var noSpan = trace.SpanFromContext(context.Background())

// On reports whether Start makes spans.
func (t *Tracer) On() bool { return t != nil && t.current.Load() != nil }

// End ends a span. A failed call is marked as an error.
func End(span trace.Span, err error) {
	markFailed(span, err)
	span.End()
}

func markFailed(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		span.SetStatus(codes.Error, shorten(err.Error()))
	}
}

// SetStatus adds the HTTP status of a call to its span, and other attributes.
func SetStatus(span trace.Span, status int, attributes ...attribute.KeyValue) {
	if !span.IsRecording() {
		return
	}
	setAttributes(span, attributes, attribute.Int("dapr.status_code", status))
	if status >= http.StatusBadRequest {
		span.SetStatus(codes.Error, fmt.Sprintf("Code(%d): %s", status, http.StatusText(status)))
	}
}

// Describe names the span of the API call that ctx belongs to, if there is one, and adds
// attributes. Blocks call it, because only they know what a call is about.
func Describe(ctx context.Context, name string, attributes ...attribute.KeyValue) {
	span := trace.SpanFromContext(ctx)
	if name != "" && span.IsRecording() {
		span.SetName(shorten(name))
	}
	setAttributes(span, attributes)
}

// setAttributes gives the span a copy of the attributes. So the caller's stay on its stack, and cost
// no allocation while tracing is off.
func setAttributes(span trace.Span, attributes []attribute.KeyValue, more ...attribute.KeyValue) {
	if !span.IsRecording() {
		return
	}
	all := slices.Concat(attributes, more)
	for i, a := range all {
		if a.Value.Type() == attribute.STRING {
			all[i] = a.Key.String(shorten(a.Value.AsString()))
		}
	}
	span.SetAttributes(all...)
}

// longestText is the number of bytes that a span keeps of a name, an error or an attribute. It limits
// the memory of waiting spans, and keeps a batch below the 4 MiB that collectors accept.
const longestText = 1 << 10

// shorten cuts a text to longestText. Unlike the SDK's limit, it does not keep the memory of the rest.
func shorten(text string) string { return printable.CutBytes(text, longestText, "") }
