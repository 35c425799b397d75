package sidecar

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
)

// The app is asked at these two paths, because a GET of them has no effect. No app has a handler for unknownPath, so the
// response shows whether its routes are closed unless it has listed them as public.
const (
	subscribePath = "/dapr/subscribe"
	unknownPath   = "/dapr-deploy-check"
)

// exposureBlock serves symptom.ExposurePath. As the startup probe of an app, that check keeps a host name away from every
// pod that would open the sidecar's routes to the internet.
type exposureBlock struct {
	sidecar *Sidecar
	// bindingRoutes returns the paths at which the app gets the events of input bindings.
	bindingRoutes func() []string
}

var _ block.HTTP = exposureBlock{}

// Routes implements block.HTTP.
func (b exposureBlock) Routes() []httpapi.Route {
	return []httpapi.Route{{
		Methods: []string{http.MethodGet}, Path: symptom.ExposurePath, Group: "healthz", Version: "v1", ErrorCategory: "health",
		Name: "HealthzExposure", Handler: b.serve, AlwaysAllowed: true, Public: true,
	}}
}

func (b exposureBlock) serve(w http.ResponseWriter, r *http.Request) error {
	if b.sidecar.app == nil {
		return errExposed("the app has no port")
	}
	if missing := b.sidecar.ready.MissingOfApp(); len(missing) > 0 {
		return errUndecided(strings.Join(missing, "; "))
	}
	check := b.checkWholeApp
	if prefixes := httpapi.QueryAll(r, "prefix"); len(prefixes) > 0 {
		check = func(ctx context.Context) error { return b.checkPrefixes(ctx, prefixes) }
	}
	if err := check(r.Context()); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

func (b exposureBlock) checkWholeApp(ctx context.Context) error {
	for _, path := range []string{subscribePath, unknownPath} {
		status, err := b.askAsStranger(ctx, path)
		if err != nil {
			return err
		}
		if !isRefusal(status) {
			return errExposed("the app responds to GET %s without APP_API_TOKEN with %d, and not with 401 or 403", path, status)
		}
	}
	return nil
}

func (b exposureBlock) checkPrefixes(ctx context.Context, prefixes []string) error {
	status, err := b.askAsStranger(ctx, subscribePath)
	if err != nil || isRefusal(status) {
		return err
	}
	// Until the sidecar is ready, it may not know all of the app's subscriptions and actor types.
	if missing := b.sidecar.ready.Missing(health.TargetPause); len(missing) > 0 {
		return errUndecided(strings.Join(missing, "; "))
	}
	for _, route := range b.ownRoutes() {
		if i := slices.IndexFunc(prefixes, func(prefix string) bool { return reaches(prefix, route) }); i >= 0 {
			return errExposed("the app does not check APP_API_TOKEN, and the prefix %.200s includes the sidecar's route %s", prefixes[i], route)
		}
	}
	return nil
}

func (b exposureBlock) askAsStranger(ctx context.Context, path string) (int, error) {
	status, err := b.sidecar.app.StatusForStranger(ctx, path)
	switch {
	case err != nil:
		return 0, errUndecided(err.Error())
	case status == http.StatusServiceUnavailable, status == http.StatusBadGateway: // An app that still starts responds like that.
		return 0, errUndecided("the app responds with " + http.StatusText(status))
	}
	return status, nil
}

// ownRoutes returns the paths at which the sidecar passes events and actor calls to the app.
func (b exposureBlock) ownRoutes() []string {
	routes := b.bindingRoutes()
	about := b.sidecar.describe()
	for _, subscription := range about.GetSubscriptions() {
		for _, rule := range subscription.GetRules().GetRules() {
			if path := rule.GetPath(); path != "" {
				routes = append(routes, "/"+strings.TrimPrefix(path, "/"))
			}
		}
	}
	for _, actor := range about.GetActorRuntime().GetActiveActors() {
		if !reservedactor.Is(actor.GetType()) { // The sidecar hosts those itself.
			routes = append(routes, "/actors/"+actor.GetType())
		}
	}
	slices.Sort(routes)
	return routes
}

// reaches reports whether a published prefix can lead to a route. It assumes the least strict of all controllers and
// frameworks: Traefik lets /pay match /payments, ASP.NET Core ignores case, and Express a final slash.
func reaches(prefix, route string) bool {
	route, _, _ = strings.Cut(route, "?")
	return strings.HasPrefix(strings.ToLower(route), cmp.Or(strings.TrimRight(strings.ToLower(prefix), "/"), "/"))
}

func isRefusal(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

func errExposed(format string, args ...any) error {
	return apierror.New("ERR_HEALTH_ROUTES_OPEN", http.StatusPreconditionFailed, codes.FailedPrecondition, format, args...)
}

func errUndecided(reason string) error {
	return apierror.New("ERR_HEALTH_NOT_READY", http.StatusInternalServerError, codes.Internal, "dapr is not ready: [%s]", reason)
}
