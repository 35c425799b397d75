package testworld

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/internal/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/internal/mockapi"
	"github.com/hyperdapr/dapr/pkg/nearest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// checkMocks refuses names that cannot be mocked.
func (r *resources) checkMocks(names, kept []string) error {
	known := slices.Collect(maps.Keys(r.byApp))
	for _, all := range r.byApp {
		for _, one := range all {
			if c, ok := one.(*resource.Component); ok && category(c) == "bindings" || one.Head().Kind == resource.KindHTTPEndpoint {
				known = append(known, one.Head().Name())
			}
		}
	}
	slices.Sort(known)
	for _, name := range names {
		switch {
		case !slices.Contains(known, name):
			return fmt.Errorf("cannot mock %s: no app, HTTPEndpoint or binding has this name%s", name, nearest.Hint(name, known))
		case slices.Contains(kept, name):
			return fmt.Errorf("--mock %s contradicts --real %s: leave out one of them", name, name)
		}
	}
	return nil
}

// mockApp lets the sidecar of an app call a mock in place of the app.
func (r *resources) mockApp(app *runner.RunOptions) (err error) {
	kind, protocol := mocks.HTTPApp, "http"
	if strings.HasPrefix(app.AppProtocol, "grpc") {
		kind, protocol = mocks.GRPCApp, "grpc"
	}
	app.Command, app.DependsOn, app.Restart = nil, nil, ""
	app.AppProtocol, app.AppSSL, app.AppChannelAddress, app.EnableAppHealthCheck = protocol, false, "", false
	app.Isolation.Env = append(app.Isolation.Env, "APP_API_TOKEN="+r.mocks.Token)
	for _, s := range resource.Select[*resource.Subscription](r.byApp[app.AppID]) {
		s.Spec.BulkSubscribe = resource.BulkSubscribe{} // a mock records and answers single events
	}
	r.mocked = append(r.mocked, app.AppID+" (app)")
	app.AppPort, err = r.mocks.Serve(app.AppID, kind)
	return err
}

// mockResources leads the named endpoints and bindings of an app to their mocks. They keep no address and no secret.
func (r *resources) mockResources(app string, names []string) error {
	setting := func(name, text string) resource.NameValuePair {
		return resource.NameValuePair{Name: name, Value: new(resource.Value(text))}
	}
	for _, e := range resource.Select[*resource.HTTPEndpoint](r.byApp[app]) {
		if !slices.Contains(names, e.Name()) {
			continue
		}
		port, err := r.mocks.Serve(e.Name(), mocks.Endpoint)
		if err != nil {
			return err
		}
		headers := slices.DeleteFunc(e.Spec.Headers, func(p resource.NameValuePair) bool { return p.SecretKeyRef != nil || p.EnvRef != "" })
		e.Auth, e.Spec = resource.Auth{}, resource.HTTPEndpointSpec{
			BaseURL: "http://" + loopback(port), Headers: append(without(headers, mockapi.TokenHeader, mocks.CallerHeader),
				setting(mockapi.TokenHeader, r.mocks.Token), setting(mocks.CallerHeader, app)),
		}
		r.mocked = append(r.mocked, e.Name()+" (HTTPEndpoint)")
	}
	for _, c := range resource.Select[*resource.Component](r.byApp[app]) {
		if category(c) != "bindings" || !slices.Contains(names, c.Name()) {
			continue
		}
		port, err := r.mocks.Serve(c.Name(), mocks.Binding)
		if err != nil {
			return err
		}
		r.mocked = append(r.mocked, c.Name()+" ("+c.Spec.Type+")")
		r.left = slices.DeleteFunc(r.left, func(other *resource.Component) bool { return other == c })
		settings := slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
			return !strings.EqualFold(p.Name, "direction") && !strings.EqualFold(p.Name, "route")
		})
		// The driver of the type is never opened. The sidecar only checks the settings against it.
		c.Spec = resource.ComponentSpec{Type: "bindings.http", Version: "v1", Metadata: append(settings,
			setting(mockapi.URLSetting, "http://"+loopback(port)+"/?from="+url.QueryEscape(app)), setting(mockapi.TokenSetting, r.mocks.Token))}
	}
	return nil
}

func without(all []resource.NameValuePair, names ...string) []resource.NameValuePair {
	return slices.DeleteFunc(all, func(p resource.NameValuePair) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, p.Name) })
	})
}

// trigger is the body of POST /trigger.
type trigger struct {
	mocks.Event
	Wait
}

// handleMocks adds the routes for mocks.
func handleMocks(mux *http.ServeMux, w *testapi.World, set *mocks.Set) {
	handle(mux, "POST /mocks", func(_ *http.Request, a mocks.Answer) (any, error) { return struct{}{}, set.Add(a) })
	handle(mux, "DELETE /mocks", func(r *http.Request, _ struct{}) (any, error) {
		if err := onlyParameters(r, "mock"); err != nil {
			return nil, err
		}
		return struct{}{}, set.Clear(r.URL.Query().Get("mock"))
	})
	handle(mux, "GET /received", func(r *http.Request, _ struct{}) (any, error) {
		if err := onlyParameters(r, "mock"); err != nil {
			return nil, err
		}
		return set.Received(r.URL.Query().Get("mock"))
	})
	handle(mux, "POST /trigger", func(r *http.Request, in trigger) (any, error) {
		timeout, err := in.timeout()
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		outcomes, err := set.Trigger(ctx, w, in.Event)
		return map[string]any{"items": outcomes}, err
	})
}
