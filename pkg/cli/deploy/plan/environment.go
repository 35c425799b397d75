package plan

import (
	"cmp"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// checkEnvironment refuses a deployment without -e to the namespace of an environment, which would go without its values
// and its resources.
func (p *planner) checkEnvironment() {
	last := p.Cluster.LastValues.Environment
	if last != "" && p.Values.Environment == "" && !p.ResetValues {
		p.refuse("the namespace %s has the environment %s: deploy with -e %[2]s, or add --reset-values to go without its values and resources", p.Namespace, last)
	}
}

// ChangesEnvironment reports whether the next revision records something else about its environment than the last one.
// The safeguards of later deployments need that record, also if no object changes.
func (p *Plan) ChangesEnvironment(last projectchart.Values) bool {
	return p.Values.Environment != last.Environment || !slices.Equal(p.Values.EnvironmentValues, last.EnvironmentValues)
}

// checkManifests refuses an object of the environment whose name is taken, because Helm would apply one over the other.
func (p *planner) checkManifests() {
	type key struct{ group, kind, name string }
	files := make(map[key]string)
	for _, o := range p.Objects {
		k := key{o.GroupVersionKind().Group, o.GetKind(), o.GetName()}
		file := projectchart.ManifestFile(o)
		other, isTaken := files[k]
		switch {
		case isTaken && file != "" && other != "":
			p.refuse("%s and %s of the environment both have the %s %s: remove or rename one", other, file, k.kind, k.name)
		case isTaken && file+other != "":
			p.refuse("%s of the environment has the %s %s, which the project has already: rename it, or change the project's with a value", cmp.Or(file, other), k.kind, k.name)
		}
		files[k] = file
	}
}

// warnOfTwin warns of another project with the same apps, unless that is another environment of this one.
func (p *planner) warnOfTwin(other Other) {
	isSameProject := other.Name == p.Project.Name && p.Values.Environment != ""
	switch {
	case p.Restore != nil: // Its data comes from the backup.
	case isSameProject && slices.Contains(p.Project.OtherEnvironments, other.Namespace):
	case isSameProject:
		p.warn(`This project also runs in the namespace %s, of whose data the environment %s gets none. To make that deployment an environment, create one with --namespace %[1]s`,
			other.Namespace, p.Values.Environment)
	default:
		p.warn("The project %s in the namespace %s has the same apps. This is a second project, which gets none of its data", other.Name, other.Namespace)
	}
}
