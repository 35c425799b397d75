package migration

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// checkMiddleware reports the handlers that Dapr skips because an app lacks their components. apps may have one app
// several times, from its pods and its workloads.
func checkMiddleware(apps []App, resources []resource.Resource, f *Findings) {
	var all Findings
	for _, app := range apps {
		checkPipelines(app, resources, &all)
	}
	slices.Sort(all.Problems)
	slices.Sort(all.Warnings)
	f.Problems = append(f.Problems, slices.Compact(all.Problems)...)
	f.Warnings = append(f.Warnings, slices.Compact(all.Warnings)...)
}

func checkPipelines(app App, resources []resource.Resource, f *Findings) {
	c := app.configuration(resources)
	if c == nil || app.ID == "" {
		return
	}
	handlers := c.Spec.HTTPPipeline.Handlers
	if app.annotations[inject.Prefix+"app-port"] != "" && app.speaksHTTP() {
		handlers = slices.Concat(handlers, c.Spec.AppHTTPPipeline.Handlers)
	}
	report, effect := f.problem, "would not become ready"
	if !app.speaksHTTP() { // its sidecar is ready, because the app may never use the HTTP API
		report, effect = f.warn, "would fail all calls of its HTTP API"
	}
	for _, h := range handlers {
		provides := func(m *resource.Component) bool {
			sameType := strings.EqualFold(m.Spec.Type, h.Type) && strings.EqualFold(cmp.Or(m.Spec.Version, "v1"), cmp.Or(h.Version, "v1"))
			return m.Name() == h.Name && sameType && m.Namespace() == app.Namespace && m.InScope(app.ID)
		}
		if !slices.ContainsFunc(resource.Select[*resource.Component](resources), provides) {
			report("app %s: the Configuration %s lists the middleware %s (%s), which this app lacks. Dapr skips it, but the new sidecar %s; "+
				"give the app a Configuration without it, or that component in its scope", app, c.Name(), h.Name, h.Type, effect)
		}
	}
}

// checkActorIDs warns once for all hosts of actors. No sidecar lists the IDs, or knows how callers write them in a URL.
func checkActorIDs(apps []App, f *Findings) {
	var hosts []string
	for _, app := range apps {
		if app.Actors {
			hosts = append(hosts, app.String())
		}
	}
	if len(hosts) > 0 {
		f.warn(`actors of %s: Dapr reads "+" in a URL's path as a space, and the new sidecar does not, so an actor such as +15550100 would start empty; `+
			`if IDs have a "+", see "Before you move" in the migration guide`, strings.Join(hosts, ", "))
	}
}
