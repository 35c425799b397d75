package testworld

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// checkMocks returns an error if one of the names cannot be mocked.
func (r *resources) checkMocks(mockNames, realNames []string) error {
	known := slices.Collect(maps.Keys(r.byApp))
	for _, all := range r.byApp {
		for _, one := range all {
			if _, mockable := kindOf(one); mockable {
				known = append(known, one.Head().Name())
			}
		}
	}
	slices.Sort(known)
	for _, name := range mockNames {
		switch {
		case !slices.Contains(known, name):
			return fmt.Errorf("cannot mock %s: no app, HTTPEndpoint, binding, conversation component or MCPServer has this name%s", name, nearest.Hint(name, known))
		case slices.Contains(realNames, name):
			return fmt.Errorf("--mock %s contradicts --real %s: leave out one of them", name, name)
		}
	}
	return nil
}

// kindOf returns the kind of mock that can replace a resource.
func kindOf(r resource.Resource) (_ mocks.Kind, mockable bool) {
	switch r := r.(type) {
	case *resource.HTTPEndpoint:
		return mocks.Endpoint, true
	case *resource.MCPServer:
		return mocks.MCPServer, true
	case *resource.Component:
		if category(r) == "conversation" {
			return mocks.Model, true
		}
		return mocks.Binding, category(r) == "bindings"
	}
	return 0, false
}

// localTypes are the bindings and models that reach no server.
var localTypes = []string{"bindings.cron", "bindings.localstorage", "bindings.wasm", "conversation.echo"}

// needsMock reports whether a mock replaces a resource: because the user has asked for that, or because the resource is an
// output that the user has not asked to call.
func (o *Options) needsMock(r resource.Resource) bool {
	name := r.Head().Name()
	if _, mockable := kindOf(r); !mockable || o.isTaped(r) || slices.Contains(o.Real, name) {
		return false
	}
	c, isComponent := r.(*resource.Component)
	isLocal := isComponent && slices.Contains(localTypes, strings.ToLower(c.Spec.Type))
	return o.isMocked(name) || !isLocal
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
	app.Sidecar = app.Sidecar.With(sidecaroption.AppHealthCheck, "")
	app.Isolation.Env = append(app.Isolation.Env, "APP_API_TOKEN="+r.mocks.Token)
	// A mock records and answers single events.
	for _, s := range resource.Select[*resource.Subscription](r.byApp[app.AppID]) {
		s.Spec.BulkSubscribe = resource.BulkSubscribe{}
		mockTargets(s)
	}
	r.mocked = append(r.mocked, app.AppID+" (app)")
	app.AppPort, err = r.mocks.Serve(app.AppID, kind)
	return err
}

// mockResources connects the resources of an app that are mocked, replayed or recorded to their servers.
func (e *environment) mockResources(app *runner.RunOptions, r *resources) (err error) {
	for _, one := range r.byApp[app.AppID] {
		name, taped := one.Head().Name(), e.opts.isTaped(one)
		description := fmt.Sprintf("%s (%s)", name, one.Head().Kind)
		if c, ok := one.(*resource.Component); ok {
			description = nameAndType(c)
		}
		switch {
		case e.opts.needsMock(one):
			r.mocked = append(r.mocked, description)
			err = r.mock(app.AppID, one)
		case !taped:
			continue
		case e.run.recording.Records():
			r.recorded = append(r.recorded, description)
			err = r.record(app, one, e.run.recording)
		default:
			r.replayed = append(r.replayed, description)
			err = r.mock(app.AppID, one)
		}
		if err != nil {
			return err
		}
		if taped {
			r.mocks.UseTape(name, e.tape)
		}
		r.realComponents = slices.DeleteFunc(r.realComponents, func(c *resource.Component) bool { return resource.Resource(c) == one })
	}
	return nil
}

// serve starts a mock unless it runs, and returns its URL for an app.
func (r *resources) serve(appID, name string, kind mocks.Kind) (string, error) {
	port, err := r.mocks.Serve(name, kind)
	if kind == mocks.Endpoint {
		return "http://" + loopback(port), err
	}
	return "http://" + loopback(port) + "/?from=" + url.QueryEscape(appID), err
}

// annotate gives a resource the address of its mock or recorder.
func (r *resources) annotate(one resource.Resource, annotation, address string) {
	one.Head().Metadata.Annotations = map[string]string{annotation: address, testapi.TokenAnnotation: r.mocks.Token}
}

// mock points a resource at its mock. It keeps no address and no secret.
func (r *resources) mock(appID string, one resource.Resource) error {
	kind, _ := kindOf(one)
	address, err := r.serve(appID, one.Head().Name(), kind)
	if err != nil {
		return err
	}
	token := setting(testapi.MockTokenHeader, r.mocks.Token)
	var secretStore string
	switch one := one.(type) {
	case *resource.HTTPEndpoint:
		secretStore = one.SecretStore("")
		headers := slices.DeleteFunc(one.Spec.Headers, func(p resource.NameValuePair) bool {
			return mayBeSecret(p) || hasName(p, testapi.MockTokenHeader, mocks.CallerHeader)
		})
		one.Auth = resource.Auth{}
		one.Spec = resource.HTTPEndpointSpec{BaseURL: address, Headers: append(headers, token, setting(mocks.CallerHeader, appID))}
	case *resource.MCPServer:
		endpoint := one.Server.Endpoint
		secretStore, _, _ = endpoint.Secrets()
		server := &resource.MCPHTTP{URL: address, Headers: []resource.NameValuePair{token}}
		if h, _ := endpoint.HTTP(); h != nil {
			server.Timeout = h.Timeout
		} else {
			server.Timeout = endpoint.Stdio.Timeout
		}
		one.Server.Endpoint = resource.MCPEndpoint{StreamableHTTP: server}
	case *resource.Component:
		secretStore = one.SecretStore("")
		if kind == mocks.Model {
			r.mockModel(one, address)
		} else {
			r.mockBinding(one, address)
		}
	}
	// The file or the server with the secrets may be missing too. A real resource that needs them still fails.
	for _, c := range resource.Select[*resource.Component](r.byApp[appID]) {
		if category(c) == "secretstores" && c.Name() == secretStore {
			c.Spec.IgnoreErrors = true
		}
	}
	return nil
}

func mayBeSecret(p resource.NameValuePair) bool { return p.SecretKeyRef != nil || p.EnvRef != "" }

func (r *resources) mockBinding(c *resource.Component, address string) {
	settings := slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return !hasName(p, "direction", "route") })
	settings = append(settings, setting(testapi.MockURLSetting, address), setting(testapi.MockTokenSetting, r.mocks.Token))
	// The sidecar never opens the driver of this type. It only checks the settings against it.
	c.Spec = resource.ComponentSpec{Type: "bindings.http", Version: "v1", Metadata: settings}
}

// mockModel keeps the type and the model's name, which apps and spans show. A cache would hide a new answer.
func (r *resources) mockModel(c *resource.Component, address string) {
	r.annotate(c, testapi.AskAnnotation, address)
	settings := slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return !hasName(p, "model") || mayBeSecret(p) })
	c.Spec = resource.ComponentSpec{Type: c.Spec.Type, Version: c.Spec.Version, Metadata: settings}
	if known := catalog.Find(c.Spec.Type, c.Spec.Version); known == nil || known.OnlyInAll { // daprd would refuse the type
		c.Spec.Type, c.Spec.Version = "conversation.openai", "v1"
	}
}

// hasName reports whether a setting or a header has one of the names, in upper or lower case.
func hasName(p resource.NameValuePair, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, p.Name) })
}
