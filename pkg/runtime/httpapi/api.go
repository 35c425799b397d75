package httpapi

import (
	"net/http"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
)

// api holds the routes and the middleware for one version of the settings. It
// is immutable: a request uses the same api from start to end.
type api struct {
	o        Options
	set      Settings
	root     node
	denied   node // the routes that the Configuration does not allow
	fallback Route
	first    step
}

// notFoundName is the name of the route that responds with 404.
const notFoundName = "NotFound"

// invokeByHeader describes the requests that go to Options.Fallback.
var invokeByHeader = Route{Group: invokeGroup, Version: "v1", Name: "InvokeService", ErrorCategory: "service-invocation"}

func newAPI(o Options, set Settings) *api {
	a := &api{o: o, set: set, fallback: invokeByHeader}
	a.fallback.Handler = o.Fallback
	if o.Fallback == nil || o.Public || !offered(&a.fallback, set.Filter) {
		a.fallback = Route{Name: notFoundName, ErrorCategory: "common", Handler: notFound}
	}
	for i := range o.Routes {
		route := &o.Routes[i]
		if o.Public && !route.Public {
			continue
		}
		tree := &a.root
		if !offered(route, set.Filter) {
			tree = &a.denied
		}
		if err := tree.add(route); err != nil {
			panic("httpapi: " + err.Error())
		}
	}
	a.first = a.chain()
	return a
}

func offered(r *Route, f apifilter.Filter) bool { return r.AlwaysAllowed || f.Allows(r.Operation()) }

// step is one stage of the server's middleware chain.
type step func(rec *recorder, r *http.Request)

// serve finds the route and starts the first step.
func (a *api) serve(w http.ResponseWriter, r *http.Request) {
	rec := record(w)
	defer rec.release()
	rec.route = a.route(r)
	if rec.route.UnlimitedBody {
		liftLimit(r)
	}
	a.first(rec, r)
	if rec.err != nil || a.o.Symptoms.Refusing() {
		a.recordRequest(rec, r)
	}
}

// chain returns the steps that are enabled. The last one is dispatch.
func (a *api) chain() step {
	next := a.dispatch
	if !a.o.Public {
		if a.set.Pipeline != nil {
			next = a.throughPipeline(a.set.Pipeline, next)
		}
		if a.set.Tracer != nil {
			next = a.trace(a.set.Tracer, next)
		}
		if a.o.Token != "" {
			next = a.requireToken(a.o.Token, next)
		}
		allowed := parseOrigins(a.o.Origins)
		if len(allowed) > 0 {
			next = allowOrigins(allowed, next)
		}
		if a.o.RefuseWebsites && !allowed.all() {
			next = a.refuseWebsites(allowed, next)
		}
	}
	if a.set.Metrics != nil {
		next = a.measure(a.set.Metrics, next)
	}
	return next
}

// dispatch calls the handler of the request's route and writes its error.
func (a *api) dispatch(rec *recorder, r *http.Request) {
	route := rec.route
	if a.set.Metrics != nil {
		rec.path = a.set.Metrics.path(route, r.URL.Path) // before the handler changes it
	}
	if log := a.set.APILog; log != nil && log.wants(route) {
		defer log.write(rec, r, route, time.Now())
	}
	if r.Header[symptom.IntrospectionHeader] != nil {
		r = r.WithContext(symptom.MarkIntrospection(r.Context()))
	}
	err := a.handle(route, rec, r)
	if err != nil {
		a.fail(rec, r, route, err)
	}
	// A 404 that the fallback has written comes from another app.
	if route == &a.fallback && rec.status == http.StatusNotFound && (err != nil || route.Name == notFoundName) {
		a.explainNoRoute(rec, r)
	}
}

// handle calls the handler of a route, with a context by which the components' queues can refuse the request.
func (a *api) handle(route *Route, rec *recorder, r *http.Request) error {
	if route.Group == invokeGroup { // it calls no component, and its query belongs to the called app
		return route.Handler(rec, r)
	}
	if !route.ForwardsQuery && route != &a.fallback {
		if err := urlquery.Check(r.URL.RawQuery); err != nil {
			return apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, "%w", err)
		}
	}
	request := a.o.Load.NewRequest(a.paced(r, route))
	defer request.Close()  // a handler aborts a response with a panic
	if r.ProtoMajor == 1 { // the request has a connection of its own
		admission.AddBody(request, admission.RequestOverhead)
	}
	return request.End(route.Handler(rec, r.WithContext(request)))
}

func notFound(w http.ResponseWriter, r *http.Request) error {
	http.NotFound(w, r)
	return nil
}
