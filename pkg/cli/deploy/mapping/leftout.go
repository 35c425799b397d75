package mapping

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// nameLeftOut warns of each object in the apps' resource directories that no sidecar loads on this machine.
func (r *resources) nameLeftOut() {
	var directories []string
	for _, app := range r.file.Apps {
		directories = append(directories, r.directoriesOf(app)...)
	}
	slices.Sort(directories)
	for _, directory := range slices.Compact(directories) {
		files, _, _ := yamlfile.List(directory) // loading has reported the errors, also those below
		for _, file := range slices.DeleteFunc(files, defaults.IsFile) {
			text, _ := textfile.Read(file)
			r.nameOtherObjects(file, text)
			all, _ := resource.Parse(file, text)
			for _, one := range all {
				if reason := r.whyLeftOut(one.Head()); reason != "" {
					r.warn("%s: the %s %s is left out, because %s", one.Head().Source, one.Head().Kind, one.Head().Name(), reason)
				}
			}
		}
	}
}

// whyLeftOut returns "" for a resource that is deployed or refused.
func (r *resources) whyLeftOut(h *resource.Header) string {
	hasApp := func(matches func(runfile.App) bool) bool { return slices.ContainsFunc(r.file.Apps, matches) }
	isBeside := func(app runfile.App) bool { return slices.Contains(r.directoriesOf(app), filepath.Dir(h.Source.File)) }
	switch {
	case r.loaded[h.Source]:
	case h.Kind == resource.KindConfiguration:
		if !hasApp(func(app runfile.App) bool { return app.Config == h.Source.File }) {
			return "no app names its file in configFilePath"
		}
	case !hasApp(func(app runfile.App) bool { return isBeside(app) && h.InScope(app.AppID) }):
		return "its scopes name no app that loads its directory"
	case !hasApp(func(app runfile.App) bool { return isBeside(app) && h.InNamespace(namespaceOf(app)) }):
		return "the apps do not load the namespace " + h.Namespace() + " on this machine: remove metadata.namespace"
	}
	return ""
}

// nameOtherObjects warns of the objects of Kubernetes in a file, such as an Ingress.
func (r *resources) nameOtherObjects(file string, text []byte) {
	type object struct {
		APIVersion string `yaml:"apiVersion"`
		Kind       string
		Metadata   struct{ Name string }
	}
	for _, document := range yamlfile.Documents(text) {
		var found struct {
			Object object   `yaml:",inline"`
			Items  []object // of a list, as "kubectl get -o yaml" writes it
		}
		if document.Node == nil || document.Node.Decode(&found) != nil {
			continue
		}
		if !strings.HasSuffix(found.Object.Kind, "List") {
			found.Items = []object{found.Object}
		}
		for _, o := range found.Items {
			if o.APIVersion != "" && o.Kind != "" && !strings.HasPrefix(o.APIVersion, resource.Group+"/") {
				r.warn("%s:%d: the %s %s is left out, because it is no resource of Dapr. If the project needs it, apply it yourself", file, document.Node.Line, o.Kind, o.Metadata.Name)
			}
		}
	}
}
