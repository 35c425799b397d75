package resourcecheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
)

func (c *checker) checkResolver(config *resource.Configuration) {
	name := config.Spec.NameResolution.Component
	known := valuecheck.ResolverNames()
	isVariable := strings.Contains(name, "$") // the sidecar's environment may set it
	if name != "" && !isVariable && !slices.Contains(known, strings.ToLower(name)) {
		c.problem(config.Head(), "spec.nameResolution.component", "no name resolution %q; use one of %s", name, strings.Join(known, ", "))
	}
}

// eachHandler calls visit with the handlers of both pipelines, and their fields.
func eachHandler(config *resource.Configuration, visit func(field string, handler resource.Handler)) {
	for i, handler := range config.Spec.HTTPPipeline.Handlers {
		visit(fmt.Sprintf("spec.httpPipeline.handlers[%d]", i), handler)
	}
	for i, handler := range config.Spec.AppHTTPPipeline.Handlers {
		visit(fmt.Sprintf("spec.appHttpPipeline.handlers[%d]", i), handler)
	}
}

// checkPipelines checks that the handlers are middleware components.
func (c *checker) checkPipelines(config *resource.Configuration) {
	eachHandler(config, func(field string, handler resource.Handler) {
		hasType := func(m *resource.Component) bool { return strings.EqualFold(m.Spec.Type, handler.Type) }
		switch {
		case catalog.Find(handler.Type, handler.Version) == nil:
			c.problem(config.Head(), field+".type", "%v", catalog.Unknown(handler.Type, handler.Version))
		case !slices.ContainsFunc(resource.Select[*resource.Component](c.byName[handler.Name]), hasType):
			c.warning(config.Head(), field+".name", "no file has a component %q of the type %s", handler.Name, handler.Type)
		}
	})
}

func (c *checker) checkAppPipeline(config *resource.Configuration) {
	for _, app := range c.readersOf(config.Head()) {
		if len(config.Spec.AppHTTPPipeline.Handlers) > 0 && app.speaksGRPC() {
			c.warning(config.Head(), "spec.appHttpPipeline", "has no effect, because %s speaks %s", app.name(), app.Protocol)
		}
	}
}

// checkSections warns of the fields of features that are not available yet.
func (c *checker) checkSections(config *resource.Configuration) {
	eachHandler(config, func(field string, handler resource.Handler) {
		if len(handler.Selector.Fields) > 0 {
			c.warning(config.Head(), field+".selector", "has no effect yet, so the middleware gets all requests")
		}
	})
	ofApp := slices.ContainsFunc(c.Apps, func(app *App) bool { return app.Loads(config.Head()) }) // and not of sentry
	if ofApp && len(config.Spec.MTLS.TokenValidators) > 0 {
		c.warning(config.Head(), "spec.mtls.tokenValidators", "has no effect yet in the Configuration of an app")
	}
}
