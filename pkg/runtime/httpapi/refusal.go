package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// noRoute stands for the route of a request that has none.
var noRoute = &Route{Name: "unknown route"}

var errMiddleware = diagnostics.Refusal(errors.New("a middleware of the Configuration's spec.httpPipeline has refused the request"))

// refuse responds to a request that may not reach the step trace. The request gets a span, but the response does not
// name it.
func (a *api) refuse(rec *recorder, r *http.Request, status int, reason string) {
	http.Error(rec, reason, status)
	rec.err = diagnostics.Refusal(errors.New(reason))
	if rec.route.isTraced() {
		_, _, span := a.set.Tracer.Start(r.Context(), trace.SpanKindClient, r.URL.Path, tracing.FromHeader(r.Header))
		endSpan(span, rec, r)
	}
}

// explainNoRoute notes why a request has no route. The response cannot say that, because it is the same as Dapr's.
func (a *api) explainNoRoute(rec *recorder, r *http.Request) {
	rec.meant = a.denied.match(r.Method, cleanPath(SentPath(r.URL)))
	if rec.meant == nil && a.o.Fallback != nil && namesApp(r) && !offered(&invokeByHeader, a.set.Filter) {
		rec.meant = &invokeByHeader
	}
	if rec.meant != nil {
		rec.err = diagnostics.Refusal(fmt.Errorf("the Configuration's API lists do not allow the group %s in version %s", rec.meant.Group, rec.meant.Version))
		return
	}
	rec.meant = noRoute
	rec.err = diagnostics.Refusal(fmt.Errorf("the API has no route for %.20s %.200q, and no header dapr-app-id names an app to call", r.Method, r.URL.Path))
}

// recordRequest notes for the symptoms how a request has ended. What tools ask for does not count.
func (a *api) recordRequest(rec *recorder, r *http.Request) {
	route := cmp.Or(rec.meant, rec.route)
	if !route.isTraced() || r.Header[symptom.IntrospectionHeader] != nil {
		return
	}
	// A route that has a component takes its name as the first parameter.
	_, rest, _ := strings.Cut(route.Path, "{")
	parameter, _, _ := strings.Cut(rest, "}")
	r.Pattern = route.Path
	a.o.Symptoms.RecordRequest(diagnostics.Request{
		Operation: cmp.Or(route.Name, route.Path), Component: Param(r, parameter), Err: rec.err, IsRelayed: route.Group == invokeGroup,
	})
}
