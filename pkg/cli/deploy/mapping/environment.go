package mapping

import (
	"cmp"
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
)

// noteEnvironment records the environment, and adds its objects that are no resources of Dapr.
func (p *Project) noteEnvironment() {
	e := p.options.Environment
	if e == nil {
		return
	}
	p.Values.Environment = e.Name
	for _, other := range e.Others() {
		p.OtherEnvironments = append(p.OtherEnvironments, other.Namespace)
	}
	if dir := e.ResourcesDir(); dir != "" {
		p.addManifests(dir)
	}
}

// loadEnvironment returns new copies of the environment's resources, because the mapping changes them for each app.
func (r *resources) loadEnvironment() []resource.Resource {
	e := r.options.Environment
	if e == nil || e.ResourcesDir() == "" {
		return nil
	}
	loaded, err := resource.Disk{Folders: []string{e.ResourcesDir()}, Filter: resource.Filter{AllApps: true}}.Load(context.Background())
	if err != nil {
		r.refuse("%v", err)
	}
	for _, mistake := range loaded.Mistakes {
		r.refuse("%v", mistake)
	}
	for _, one := range loaded.Resources {
		h := one.Head()
		r.report(h.Warnings)
		r.checkNamespace(h.Source, h.Kind, h.Name(), h.Metadata.Namespace)
	}
	return loaded.Resources
}

// checkNamespace refuses an object of the environment that names another namespace.
func (p *Project) checkNamespace(source resource.Source, kind, name, namespace string) {
	if own := p.options.Environment.Namespace; namespace != "" && namespace != own {
		p.refuse("%s: the %s %s names the namespace %s, but the environment has only %s: remove metadata.namespace", source, kind, name, namespace, own)
	}
}

// loadAll returns the resources of each app of the run file, with those of the environment in place of the project's.
func (r *resources) loadAll() (byApp [][]resource.Resource) {
	for _, app := range r.file.Apps {
		byApp = append(byApp, r.load(app))
	}
	ofProject := slices.Concat(byApp...)
	for i, app := range r.file.Apps {
		byApp[i] = withEnvironment(app, byApp[i], ofProject, r.loadEnvironment())
	}
	r.checkEnvironmentScopes()
	return byApp
}

// withEnvironment returns the resources of an app. A replacement without scopes is for the apps that had the original, so
// that it gives no further app access.
func withEnvironment(app runfile.App, ofApp, ofProject, ofEnvironment []resource.Resource) []resource.Resource {
	all := slices.DeleteFunc(slices.Clone(ofApp), func(one resource.Resource) bool { return hasNamesake(ofEnvironment, one) })
	for _, one := range ofEnvironment {
		h := one.Head()
		isForOthers := len(h.Scopes) == 0 && hasNamesake(ofProject, one) && !hasNamesake(ofApp, one)
		if h.Kind == resource.KindConfiguration || !h.InScope(app.AppID) || isForOthers {
			continue
		}
		if isActorStore(one) { // As on this machine, a default of "dapr init" yields.
			all = slices.DeleteFunc(all, func(other resource.Resource) bool {
				return isActorStore(other) && defaults.IsFile(other.Head().Source.File)
			})
		}
		all = append(all, one)
	}
	return all
}

func hasNamesake(all []resource.Resource, one resource.Resource) bool {
	return slices.ContainsFunc(all, func(other resource.Resource) bool {
		return other.Head().Kind == one.Head().Kind && other.Head().Name() == one.Head().Name()
	})
}

func isActorStore(one resource.Resource) bool {
	c, isComponent := one.(*resource.Component)
	return isComponent && isForActors(c)
}

// checkEnvironmentScopes refuses a resource of the environment that no app would get.
func (r *resources) checkEnvironmentScopes() {
	for _, one := range r.loadEnvironment() {
		h := one.Head()
		if !slices.ContainsFunc(r.file.Apps, func(app runfile.App) bool { return h.InScope(app.AppID) }) {
			r.refuse("%s: the scopes of the %s %s name no app of the project: correct them, or remove them", h.Source, h.Kind, h.Name())
		}
	}
}

// loadConfigurations returns the Configuration of each app: that of the environment with the name of the app's
// own, or else the app's own. One without a name has the project's.
func (r *resources) loadConfigurations() (all []*resource.Configuration) {
	files := make(map[string]string)
	replacements := resource.Select[*resource.Configuration](r.loadEnvironment())
	for i, config := range replacements {
		name := cmp.Or(config.Name(), r.Name)
		sharesFile := i > 0 && replacements[i-1].Source.File == config.Source.File
		if sharesFile || files[name] != "" {
			r.refuse("%s: give each Configuration of an environment a file and a name of its own", config.Source)
		}
		files[name] = config.Source.File
	}
	var names []string
	for _, app := range r.apps {
		config := r.loadConfiguration(app)
		name := cmp.Or(config.Name(), r.Name)
		if files[name] != "" {
			app.Config = files[name]
			config = r.loadConfiguration(app)
		}
		names = append(names, name)
		all = append(all, config)
	}
	for _, config := range replacements {
		if !slices.Contains(names, cmp.Or(config.Name(), r.Name)) {
			r.refuse("%s: no app has a Configuration with this name: give it that of the one that it replaces, such as %s", config.Source, names[0])
		}
	}
	return all
}

// privateOfEnvironments returns the environments' files. In an image, each changed value would replace all pods.
func (p *Project) privateOfEnvironments(runFile string) (found []private) {
	var planned []string
	if e := p.options.Environment; e != nil {
		planned = append(planned, e.Name)
	}
	for _, dir := range environment.Dirs(runFile, planned...) {
		found = append(found, private{path: resolved(dir)})
	}
	return found
}
