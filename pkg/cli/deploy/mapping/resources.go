package mapping

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// resources collects those of all apps.
type resources struct {
	*Project
	// file has the apps with the IDs that they have on this machine, in the order of apps. Both lack the migrations.
	file *runfile.File
	apps []runfile.App
	used []*used
	// loaded has the documents that an app loads on this machine.
	loaded map[resource.Source]bool
}

// used is a resource with the apps that load it.
type used struct {
	resource.Resource
	apps []string
	// dir is where its relative paths start.
	dir string
	// isDefault says that "dapr init" has written it.
	isDefault bool
	place     place
}

// component returns nil for another kind.
func (u *used) component() *resource.Component {
	c, _ := u.Resource.(*resource.Component)
	return c
}

// loadResources maps the resources in the apps' directories.
func (p *Project) loadResources(file *runfile.File) *resources {
	r := &resources{Project: p, loaded: make(map[resource.Source]bool)}
	r.file, r.apps = p.withSidecars(file)
	var own, initial []*used
	byApp := r.loadAll()
	for i, app := range r.file.Apps {
		for _, one := range byApp[i] {
			u := &used{Resource: one, apps: []string{r.apps[i].AppID}, dir: app.ComponentDir(), isDefault: defaults.IsFile(one.Head().Source.File)}
			if u.isDefault {
				initial = append(initial, u)
			} else {
				own = append(own, u)
			}
		}
	}
	var leftOut []string
	for _, u := range slices.Concat(own, initial) {
		if r.mapResource(u) {
			r.add(u)
		} else if !slices.Contains(leftOut, u.Head().Name()) {
			leftOut = append(leftOut, u.Head().Name())
		}
	}
	if len(leftOut) > 0 {
		r.warn("These default components keep their data in local files, and are left out: %s. If the apps use one, give them one with a server", strings.Join(leftOut, ", "))
	}
	for _, u := range r.used {
		r.checkLocalSecrets(u.Resource)
		if r.options.Target == Compose {
			r.checkForCompose(u.Resource)
		}
	}
	r.keepApart()
	r.checkGivenNames()
	r.nameLeftOut()
	return r
}

// namespaceOf returns the namespace that the files of an app use for it on this machine.
func namespaceOf(app runfile.App) string {
	return cmp.Or(environ.Get(app.Env, "NAMESPACE"), runfile.Namespace)
}

func (r *resources) directoriesOf(app runfile.App) []string {
	if len(app.ResourcesPaths) == 0 && r.options.Machine.DefaultResources != "" {
		return []string{r.options.Machine.DefaultResources}
	}
	return app.ResourcesPaths
}

// load returns what an app's sidecar loads on this machine, except its Configuration.
func (r *resources) load(app runfile.App) (all []resource.Resource) {
	// Without a namespace, a sidecar has the resources of every namespace.
	filter := resource.Filter{AppID: app.AppID, Namespace: environ.Get(app.Env, "NAMESPACE")}
	if r.file.ProjectDir != "" {
		filter.Namespace = runfile.Namespace
		filter.PoliciesOfAllNamespaces = true
	}
	loaded, err := resource.Disk{Folders: r.directoriesOf(app), Filter: filter}.Load(context.Background())
	if err != nil {
		r.refuse("%v", err)
	}
	for _, mistake := range loaded.Mistakes {
		r.refuse("%v", mistake)
	}
	r.report(loaded.Warnings)
	for _, one := range loaded.Resources {
		if one.Head().Kind != resource.KindConfiguration {
			r.report(one.Head().Warnings)
			r.loaded[one.Head().Source] = true
			all = append(all, one)
		}
	}
	return all
}

// report shows the mistakes with which a resource still loads. A sidecar in the cluster cannot, because it gets only the
// known fields. Like "dapr lint", it refuses a misspelled field.
func (r *resources) report(warnings []*resource.Error) {
	for _, w := range warnings {
		if w.Meant != "" {
			r.refuse("%v", w)
		} else {
			r.warn("%v", w)
		}
	}
}

// mapResource changes a resource for the target. It returns false for one that is left out.
func (r *resources) mapResource(u *used) bool {
	h := u.Head()
	r.applyGiven(u.Resource)
	if c := u.component(); c != nil && !r.mapComponent(u, c) {
		return false
	}
	if server, isServer := u.Resource.(*resource.MCPServer); isServer && httpOf(server) == nil {
		r.refuse("%s: the MCPServer %s runs a program, which the sidecar's image does not have: serve it over HTTP", h.Source, h.Name())
	}
	r.checkAddresses(u.Resource)
	r.nameResource(h)
	h.Metadata.Namespace = ""
	return true
}

func (r *resources) find(kind, name string) *used {
	for _, u := range r.used {
		if u.Head().Kind == kind && u.Head().Name() == name {
			return u
		}
	}
	return nil
}

// usedBy returns the resources of an app.
func (r *resources) usedBy(appID string) (all []resource.Resource) {
	for _, u := range r.used {
		if slices.Contains(u.apps, appID) {
			all = append(all, u.Resource)
		}
	}
	return all
}

// add adds the resource of one app. The project has only one of each kind and name.
func (r *resources) add(u *used) {
	h := u.Head()
	first := r.find(h.Kind, h.Name())
	if first == nil {
		r.used = append(r.used, u)
		return
	}
	switch {
	case r.areEqual(first, u):
	case !isNamedByApps(h):
		h.Metadata.Name += "-" + slug(u.apps[0])
		r.add(u)
		return
	case canReplaceDefault(first, u):
		r.warn("The app %s gets the %s %s of %s, in place of the default of \"dapr init\"", u.apps[0], h.Kind, h.Name(), first.Head().Source)
	default:
		r.refuse("%s: the %s %s differs from that in %s, but a deployed project has only one with this name: make them equal, or rename one of them",
			h.Source, h.Kind, h.Name(), first.Head().Source)
	}
	first.apps = append(first.apps, u.apps...)
}

// areEqual ignores the order of settings. An SQLite store is one store, also if its relative path gives each app a file.
func (r *resources) areEqual(a, b *used) bool {
	form := func(u *used) projectchart.Object {
		c := u.component()
		if c == nil {
			return r.object(u.Resource, nil)
		}
		sorted := *c
		sorted.Spec.Version = cmp.Or(c.Spec.Version, "v1")
		sorted.Spec.Metadata = slices.Clone(c.Spec.Metadata)
		slices.SortStableFunc(sorted.Spec.Metadata, func(a, b resource.NameValuePair) int { return cmp.Compare(a.Name, b.Name) })
		return r.object(&sorted, nil)
	}
	isOneStore := a.place.origin == b.place.origin || a.place.written == b.place.written && a.place.written != ""
	return isOneStore && reflect.DeepEqual(form(a), form(b))
}

// canReplaceDefault reports whether a component of the project can do for another app what a default of "dapr init" does.
func canReplaceDefault(own, initial *used) bool {
	a, b := own.component(), initial.component()
	return initial.isDefault && a != nil && a.InScope(initial.apps[0]) && CategoryOf(a) == CategoryOf(b) && isForActors(a) == isForActors(b)
}

// addToValues adds each resource for the apps that load it on this machine.
func (r *resources) addToValues() {
	lists := map[server]*[]projectchart.Object{elsewhere: &r.Values.Resources, onPostgres: &r.Values.Postgres.Components, onRedis: &r.Values.Redis.Components}
	for _, u := range r.used {
		apps := slices.Compact(slices.Sorted(slices.Values(u.apps)))
		list := lists[u.place.server]
		*list = append(*list, r.object(u.Resource, apps))
		if c := u.component(); c != nil {
			r.Components = append(r.Components, Component{Name: c.Name(), Type: c.Spec.Type, Apps: apps, ForActors: isForActors(c)})
		}
	}
}

// object returns a resource as the chart takes it, for the given apps.
func (r *resources) object(one resource.Resource, scopes []string) projectchart.Object {
	object := projectchart.Object{}
	r.convert(one.Head(), one, &object)
	object["scopes"] = scopes
	return object
}

func (r *resources) convert(h *resource.Header, from, to any) {
	if err := projectchart.Convert(from, to); err != nil {
		r.refuse("%s: %v", h.Source, err)
	}
}
