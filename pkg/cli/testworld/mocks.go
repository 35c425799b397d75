package testworld

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/internal/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/internal/mockapi"
	"github.com/hyperdapr/dapr/pkg/nearest"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// checkMocks returns an error if one of the names cannot be mocked.
func (r *resources) checkMocks(mockNames, realNames []string) error {
	known := slices.Collect(maps.Keys(r.byApp))
	for _, all := range r.byApp {
		for _, one := range all {
			if isBinding(one) || one.Head().Kind == resource.KindHTTPEndpoint {
				known = append(known, one.Head().Name())
			}
		}
	}
	slices.Sort(known)
	for _, name := range mockNames {
		switch {
		case !slices.Contains(known, name):
			return fmt.Errorf("cannot mock %s: no app, HTTPEndpoint or binding has this name%s", name, nearest.Hint(name, known))
		case slices.Contains(realNames, name):
			return fmt.Errorf("--mock %s contradicts --real %s: leave out one of them", name, name)
		}
	}
	return nil
}

func isBinding(r resource.Resource) bool {
	c, ok := r.(*resource.Component)
	return ok && category(c) == "bindings"
}

// mockApp lets the sidecar of an app call a mock in place of the app.
func (r *resources) mockApp(app *runner.RunOptions) (err error) {
	kind := mocks.HTTPApp
	protocol := "http"
	if strings.HasPrefix(app.AppProtocol, "grpc") {
		kind = mocks.GRPCApp
		protocol = "grpc"
	}
	app.Command = nil
	app.DependsOn = nil
	app.Restart = ""
	app.AppProtocol = protocol
	app.AppSSL = false
	app.AppChannelAddress = ""
	app.EnableAppHealthCheck = false
	app.Isolation.Env = append(app.Isolation.Env, "APP_API_TOKEN="+r.mocks.Token)
	// A mock records and answers single events.
	for _, s := range resource.Select[*resource.Subscription](r.byApp[app.AppID]) {
		s.Spec.BulkSubscribe = resource.BulkSubscribe{}
	}
	r.mocked = append(r.mocked, app.AppID+" (app)")
	app.AppPort, err = r.mocks.Serve(app.AppID, kind)
	return err
}

// mockResources points the named endpoints and bindings of an app at their mocks. They keep no address and no secret.
func (r *resources) mockResources(appID string, mockNames []string) error {
	for _, e := range resource.Select[*resource.HTTPEndpoint](r.byApp[appID]) {
		if !slices.Contains(mockNames, e.Name()) {
			continue
		}
		if err := r.mockEndpoint(appID, e); err != nil {
			return err
		}
	}
	for _, c := range resource.Select[*resource.Component](r.byApp[appID]) {
		if !isBinding(c) || !slices.Contains(mockNames, c.Name()) {
			continue
		}
		if err := r.mockBinding(appID, c); err != nil {
			return err
		}
	}
	return nil
}

func (r *resources) mockEndpoint(appID string, e *resource.HTTPEndpoint) error {
	port, err := r.mocks.Serve(e.Name(), mocks.Endpoint)
	if err != nil {
		return err
	}
	headers := slices.DeleteFunc(e.Spec.Headers, func(p resource.NameValuePair) bool {
		mayBeSecret := p.SecretKeyRef != nil || p.EnvRef != ""
		return mayBeSecret || hasName(p, mockapi.TokenHeader, mocks.CallerHeader)
	})
	headers = append(headers, setting(mockapi.TokenHeader, r.mocks.Token), setting(mocks.CallerHeader, appID))
	e.Auth = resource.Auth{}
	e.Spec = resource.HTTPEndpointSpec{BaseURL: "http://" + loopback(port), Headers: headers}
	r.mocked = append(r.mocked, e.Name()+" (HTTPEndpoint)")
	return nil
}

func (r *resources) mockBinding(appID string, c *resource.Component) error {
	port, err := r.mocks.Serve(c.Name(), mocks.Binding)
	if err != nil {
		return err
	}
	r.mocked = append(r.mocked, nameAndType(c))
	r.realComponents = slices.DeleteFunc(r.realComponents, func(other *resource.Component) bool { return other == c })
	settings := slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return !hasName(p, "direction", "route") })
	address := "http://" + loopback(port) + "/?from=" + url.QueryEscape(appID)
	settings = append(settings, setting(mockapi.URLSetting, address), setting(mockapi.TokenSetting, r.mocks.Token))
	// The sidecar never opens the driver of this type. It only checks the settings against it.
	c.Spec = resource.ComponentSpec{Type: "bindings.http", Version: "v1", Metadata: settings}
	return nil
}

// hasName reports whether a setting or a header has one of the names, in upper or lower case.
func hasName(p resource.NameValuePair, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, p.Name) })
}
