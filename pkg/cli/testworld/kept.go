package testworld

import (
	"maps"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// forDashboard returns the components with which the dashboard opens the data of all apps from one folder: the
// replacements, and the secret stores that have their keys. Apps with equal components share one, through its scopes.
func (r *resources) forDashboard() []resource.Resource {
	var all []resource.Resource
	for _, id := range slices.Sorted(maps.Keys(r.byApp)) {
		ofApp := resource.Select[*resource.Component](r.byApp[id])
		for _, c := range ofApp {
			needed := r.holdsKeys(c, ofApp) || slices.Contains(r.replaced, c)
			if !needed {
				continue
			}
			i := slices.IndexFunc(all, func(known resource.Resource) bool { return sameComponent(known.(*resource.Component), c) })
			if i < 0 {
				shared := *c
				shared.Scopes = nil
				shared.Metadata.Namespace = ""
				i = len(all)
				all = append(all, &shared)
			}
			all[i].Head().Scopes = append(all[i].Head().Scopes, id)
		}
	}
	return all
}

// holdsKeys reports whether c is the secret store of a replaced component of the same app.
func (r *resources) holdsKeys(c *resource.Component, ofApp []*resource.Component) bool {
	return slices.ContainsFunc(ofApp, func(other *resource.Component) bool {
		return slices.Contains(r.replaced, other) && other.SecretStore("") == c.Name()
	})
}

func sameComponent(a, b *resource.Component) bool {
	return a.Name() == b.Name() && a.Auth == b.Auth && reflect.DeepEqual(a.Spec, b.Spec)
}
