package mapping

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// resources collects those of all apps.
type resources struct {
	*Project
	home string
	apps []runfile.App
	used []*used
	// leftOut names the defaults of "dapr init" that cannot work in a cluster.
	leftOut []string
	// configurations has the name of each Configuration by its JSON form.
	configurations map[string]string
}

// used is a resource with the apps that load it.
type used struct {
	resource.Resource
	apps []string
	// dir is where its relative paths start.
	dir string
}

// namespaceOf returns the namespace that the files of an app use for it on this machine.
func namespaceOf(app runfile.App) string {
	return cmp.Or(process.Lookup(app.Env, "NAMESPACE"), runfile.Namespace)
}

// addComponentsOf adds the resources in an app's directories.
func (r *resources) addComponentsOf(app runfile.App) {
	// Without a namespace of its own, the app is protected by the policies of every namespace on this machine too.
	filter := resource.Filter{AppID: app.AppID, Namespace: namespaceOf(app), PoliciesOfAllNamespaces: process.Lookup(app.Env, "NAMESPACE") == ""}
	loaded, err := resource.Disk{Folders: app.ResourcesPaths, Filter: filter}.Load(context.Background())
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
			r.add(one, app)
		}
	}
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

func (r *resources) add(one resource.Resource, app runfile.App) {
	h := one.Head()
	i := slices.IndexFunc(r.used, func(u *used) bool { return u.Head().Kind == h.Kind && u.Head().Name() == h.Name() })
	if i < 0 {
		r.used = append(r.used, &used{Resource: one, apps: []string{app.AppID}, dir: app.ComponentDir()})
		return
	}
	first := r.used[i]
	if !reflect.DeepEqual(r.object(first.Resource), r.object(one)) {
		r.refuse("%s: the %s %s differs from that in %s, but a namespace has only one with this name: rename one of them", h.Source, h.Kind, h.Name(), first.Head().Source)
	}
	first.apps = append(first.apps, app.AppID)
}

// finish adds the resources to the values, each for the apps that load it on this machine.
func (r *resources) finish() {
	for _, u := range r.used {
		to := &r.Values.Resources
		if c, isComponent := u.Resource.(*resource.Component); isComponent {
			if to = r.mapComponent(c, u.dir); to == nil {
				continue
			}
		}
		object := r.object(u.Resource)
		slices.Sort(u.apps)
		object["scopes"] = slices.Compact(u.apps)
		r.checkPortable(u.Head(), object)
		*to = append(*to, object)
	}
	if len(r.leftOut) > 0 {
		r.warn("These default components keep their data in local files, and are left out: %s. If the apps use one, give them one with a server", strings.Join(r.leftOut, ", "))
	}
}

// object returns the JSON form of a resource, for any namespace and any app.
func (r *resources) object(one resource.Resource) (object projectchart.Object) {
	if err := projectchart.Convert(one, &object); err != nil {
		r.refuse("%s: %v", one.Head().Source, err)
		return projectchart.Object{}
	}
	metadata, _ := object["metadata"].(map[string]any)
	delete(metadata, "namespace")
	delete(object, "scopes")
	return object
}

// loopback matches the addresses of this machine, alone or in a URL or a connection string.
var loopback = regexp.MustCompile(`(?i)(^|[^\w.-])(localhost|127\.\d+\.\d+\.\d+|\[::1\])($|[^\w.-])`)

// checkPortable refuses a resource that depends on this machine. Its messages have no value, which may be a secret.
func (r *resources) checkPortable(h *resource.Header, object projectchart.Object) {
	if mistakes := validation.IsDNS1123Subdomain(h.Name()); len(mistakes) > 0 {
		r.refuse("%s: Kubernetes does not accept the name %q: use lowercase letters, digits and inner dashes, also in the apps", h.Source, h.Name())
	}
	if h.Kind == resource.KindSubscription {
		return
	}
	spec, _ := json.Marshal(object["spec"]) // it was decoded from JSON
	switch {
	case loopback.Match(spec):
		r.refuse("%s: the %s %s names this machine, which in a pod is the pod itself: give the server's address, or take it from a secret", h.Source, h.Kind, h.Name())
	case strings.Contains(string(spec), `"envRef":`):
		r.refuse("%s: the %s %s has an envRef, but sidecars in a cluster do not get the app's variables: use a secretKeyRef to a store of the type secretstores.local.file",
			h.Source, h.Kind, h.Name())
	case h.Kind == resource.KindMCPServer && strings.Contains(string(spec), `"stdio":`):
		r.refuse("%s: the MCPServer %s runs a program, which the sidecar's image does not have: serve it over HTTP", h.Source, h.Name())
	}
}
