package httpapi

import (
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// trace is the step that makes a span for each call. The handler finds the span's trace
// context in the header of the request and passes it on.
func (a *api) trace(t *tracing.Tracer, next step) step {
	return func(rec *recorder, r *http.Request) {
		if rec.route.AlwaysAllowed || rec.route.Untraced { // no spans of health checks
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
		defer func() { // also after a panic
			if span.IsRecording() {
				tracing.SetStatus(span, rec.code(),
					attribute.String("dapr.api", r.Method+" "+r.URL.Path), attribute.String("dapr.protocol", "http"),
					attribute.String("http.request.method", r.Method), attribute.String("url.full", r.URL.Path), attribute.String("server.address", r.Host),
				)
			}
			span.End()
		}()
		next(rec, r.WithContext(ctx))
	}
}
