package mapping

import (
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/podstorage"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

func pairOf(name, value string) resource.NameValuePair {
	return resource.NameValuePair{Name: name, Value: new(resource.Value(value))}
}

func setDefault(c *resource.Component, name, value string) {
	if c.Setting(name).Name == "" {
		c.Spec.Metadata = append(c.Spec.Metadata, pairOf(name, value))
	}
}

func replaceSetting(c *resource.Component, name, value string) {
	remove(c, name)
	setDefault(c, name, value)
}

func remove(c *resource.Component, names ...string) {
	c.Spec.Metadata = slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return hasName(names, p.Name) })
}

// hasName ignores case, as drivers do.
func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}

// reads reports whether a component's driver reads a setting. That of a pluggable component may read any.
func reads(c *resource.Component, name string) bool {
	known := catalog.Find(c.Spec.Type, c.Spec.Version)
	return known == nil || known.Reads(name)
}

// references returns the fields of a resource that can have an address or refer to a secret or a variable, and the store
// of those secrets, which is "" for the default.
func references(one resource.Resource) (pairs []resource.NameValuePair, store string) {
	switch one := one.(type) {
	case *resource.Component:
		// A binding may read more than the catalog knows, such as the headers of bindings.http.
		isUnused := func(p resource.NameValuePair) bool { return !reads(one, p.Name) && CategoryOf(one) != "bindings" }
		return slices.DeleteFunc(slices.Clone(one.Spec.Metadata), isUnused), one.Auth.SecretStore
	case *resource.HTTPEndpoint:
		pairs = append([]resource.NameValuePair{pairOf(endpointURL, one.Spec.BaseURL)}, one.Spec.Headers...)
		if tls := one.Spec.ClientTLS; tls != nil {
			for _, document := range []*resource.TLSDocument{tls.RootCA, tls.Certificate, tls.PrivateKey} {
				if document != nil {
					pairs = append(pairs, resource.NameValuePair{Name: "clientTLS", SecretKeyRef: document.SecretKeyRef})
				}
			}
		}
		return pairs, one.Auth.SecretStore
	case *resource.MCPServer:
		server := httpOf(one)
		if server == nil {
			return nil, ""
		}
		pairs = append([]resource.NameValuePair{pairOf(serverURL, server.URL)}, server.Headers...)
		if oauth := server.Auth.OAuth2; oauth != nil {
			pairs = append(pairs, pairOf("issuer", oauth.Issuer), resource.NameValuePair{Name: "oauth2", SecretKeyRef: oauth.SecretKeyRef})
		}
		return pairs, server.Auth.SecretStore
	case *resource.Configuration:
		tracing := one.Spec.Tracing
		pairs = []resource.NameValuePair{pairOf("zipkin.endpointAddress", tracing.Zipkin.EndpointAddress), pairOf("otel.endpointAddress", tracing.Otel.EndpointAddress)}
		return append(pairs, tracing.Otel.Headers...), ""
	}
	return nil, ""
}

// httpOf returns nil for a server that is a program.
func httpOf(s *resource.MCPServer) *resource.MCPHTTP {
	if s.Server.Endpoint.SSE != nil {
		return s.Server.Endpoint.SSE
	}
	return s.Server.Endpoint.StreamableHTTP
}

// These are the fields of an HTTPEndpoint and of an MCPServer that a value can replace.
const (
	endpointURL = "baseUrl"
	serverURL   = "url"
)

// isSettable reports whether a value can replace a field of a resource.
func isSettable(one resource.Resource, name string) bool {
	switch one := one.(type) {
	case *resource.Component:
		return true
	case *resource.HTTPEndpoint:
		return name == endpointURL
	case *resource.MCPServer:
		return name == serverURL && httpOf(one) != nil
	}
	return false
}

// valueOf returns the start of the flag that replaces a setting of a resource.
func valueOf(name, setting string) string {
	return "--set components." + escapeKey(name) + ".settings." + escapeKey(setting)
}

// escapeKey keeps a dot in a key of --set, through a shell.
func escapeKey(key string) string { return strings.ReplaceAll(key, ".", `\\.`) }

func (r *resources) givenSettings(h *resource.Header) projectchart.Texts {
	if !isNamedByApps(h) {
		return nil
	}
	return r.options.Given.Components[h.Name()].Settings
}

func (r *resources) isGiven(h *resource.Header, name string) bool {
	return hasName(slices.Collect(maps.Keys(r.givenSettings(h))), name)
}

// applyGiven writes the user's values into a resource.
func (r *resources) applyGiven(one resource.Resource) {
	h := one.Head()
	given := r.givenSettings(h)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !isSettable(one, name) {
			r.refuse("components.%s.settings.%s: a value can replace only %s of an HTTPEndpoint, and %s of an MCPServer", h.Name(), name, endpointURL, serverURL)
			continue
		}
		switch one := one.(type) {
		case *resource.Component:
			replaceSetting(one, name, given[name])
		case *resource.HTTPEndpoint:
			one.Spec.BaseURL = given[name]
		case *resource.MCPServer:
			httpOf(one).URL = given[name]
			one.Spec = nil
			r.convert(h, one.Server, &one.Spec)
		}
	}
	if h.Kind == resource.KindComponent && r.options.Given.Components[h.Name()].PodLocalData {
		if h.Metadata.Annotations == nil {
			h.Metadata.Annotations = map[string]string{}
		}
		h.Metadata.Annotations[podstorage.Annotation] = "true"
	}
}

// checkGivenSettings refuses the values that have no effect on a component as it is deployed.
func (r *resources) checkGivenSettings(c *resource.Component) {
	for _, name := range slices.Sorted(maps.Keys(r.givenSettings(&c.Header))) {
		switch {
		case !reads(c, name):
			known := catalog.Find(c.Spec.Type, c.Spec.Version).Settings
			r.refuse("components.%s.settings.%s: the type %s has no such setting%s", c.Name(), name, c.Spec.Type, nearest.Hint(name, known))
		case c.Literal(name) != r.givenSettings(&c.Header)[name]:
			r.refuse("components.%s.settings.%s: the deployment chooses this setting: remove the value. For your own server, set postgres.connectionSecret or redis.host", c.Name(), name)
		}
	}
}

// checkGivenNames refuses the values for resources that the project does not have.
func (r *resources) checkGivenNames() {
	var known []string
	for _, u := range r.used {
		if isNamedByApps(u.Head()) {
			known = append(known, u.Head().Name())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.options.Given.Components)) {
		if !slices.Contains(known, name) {
			r.refuse("components.%s: no app loads a Component, an HTTPEndpoint or an MCPServer with this name%s", name, nearest.Hint(name, known))
		}
	}
}
