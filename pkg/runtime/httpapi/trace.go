package httpapi

import (
	"fmt"
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// trace is the step that makes a span for each call. The handler finds the span's trace
// context in the header of the request and passes it on.
func (a *api) trace(t *tracing.Tracer, next step) step {
	return func(rec *recorder, r *http.Request) {
		if !rec.route.isTraced() {
			next(rec, r)
			return
		}
		if values := r.Header["Baggage"]; values != nil {
			delete(r.Header, "Baggage")
			if clean := tracing.CleanBaggage(values); clean != "" {
				r.Header["Baggage"], rec.Header()["Baggage"] = []string{clean}, []string{clean}
			}
		}
		ctx, link, span := t.Start(r.Context(), trace.SpanKindClient, r.URL.Path, tracing.FromHeader(r.Header))
		link.WriteHeader(r.Header)
		if !span.SpanContext().IsValid() { // tracing is off
			next(rec, r)
			return
		}
		rec.Header()["Traceparent"] = r.Header["Traceparent"]
		if link.State != "" {
			rec.Header()["Tracestate"] = r.Header["Tracestate"]
		}
		defer endSpan(span, rec, r) // also after a panic
		next(rec, r.WithContext(ctx))
	}
}

// isTraced is false for health checks and for what tools poll.
func (r *Route) isTraced() bool { return !r.AlwaysAllowed && !r.Untraced }

func endSpan(span trace.Span, rec *recorder, r *http.Request) {
	defer span.End()
	if !span.IsRecording() {
		return
	}
	status := rec.code()
	tracing.SetStatus(span, status,
		attribute.String("dapr.api", r.Method+" "+r.URL.Path), attribute.String("dapr.protocol", "http"),
		attribute.String("http.request.method", r.Method), attribute.String("url.full", r.URL.Path), attribute.String("server.address", r.Host),
	)
	if rec.err == nil {
		return
	}
	reason := apierror.From(rec.err).Message
	if status >= http.StatusBadRequest { // otherwise the response was aborted after its header
		reason = fmt.Sprintf("Code(%d): %s: %s", status, http.StatusText(status), reason)
	}
	diagnostics.MarkFailed(span, reason)
}
