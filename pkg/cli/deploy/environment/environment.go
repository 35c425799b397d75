// Package environment reads and writes the environments of a project, such as staging and production, and finds the
// cluster of each. An environment is a directory beside the run file, which has only what differs from the project.
package environment

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

const (
	// DirName is the directory beside the run file that has one directory for each environment.
	DirName = "environments"
	// FileName is the file in the directory of an environment.
	FileName = "environment.yaml"
	// resourcesDirName is the directory beside that file.
	resourcesDirName = "resources"
)

// Environment is a place to which a project is deployed.
type Environment struct {
	// Name is that of the directory. Project is the name of the release.
	Name, Project string
	// Dir and RunFile are absolute paths. Dir does not exist before the first Save.
	Dir, RunFile string
	// Namespace has the project's apps.
	Namespace string
	// Registry gets the images, without TLS if Insecure is set. It may be "".
	Registry string
	Insecure bool
	// Values is the mapping with the values for the project's chart, or nil.
	Values *yaml.Node
	// Cluster is nil until Connect or Bind has succeeded.
	Cluster *kubernetes.Client

	// identity is zero until the environment has a cluster.
	identity identity
	// stored is what the file has.
	stored content
}

// Load reads an environment of the project that has this run file and this name. It needs no cluster. Neither the
// directory nor its file has to exist: see CheckKnown.
func Load(runFile, project, name string) (*Environment, error) {
	if !isName(name) {
		return nil, fmt.Errorf("%q cannot be the name of an environment: use up to 63 lowercase letters, digits and inner dashes%s", name, nearest.Hint(name, Names(runFile)))
	}
	e, err := load(runFile, project, name)
	if err != nil {
		return nil, err
	}
	return e, e.checkApart()
}

func load(runFile, project, name string) (*Environment, error) {
	e := &Environment{Name: name, Project: project, RunFile: runFile, Dir: filepath.Join(Root(runFile), name)}
	if err := e.read(); err != nil {
		return nil, err
	}
	e.Namespace = cmp.Or(e.stored.Namespace, project+"-"+name)
	e.Registry = e.stored.Registry
	e.Insecure = e.stored.Insecure
	e.Values = e.stored.Values.node
	e.identity = identity{address: kubernetes.NormalAddress(e.stored.Cluster), id: e.stored.ClusterID}
	return e, nil
}

// Root returns the directory that has the environments of a run file.
func Root(runFile string) string { return filepath.Join(filepath.Dir(runFile), DirName) }

// Names returns the sorted names of a project's environments. A directory counts if it has an environment's file or
// its resources, because other tools use a directory with the same name.
func Names(runFile string) (names []string) {
	entries, _ := os.ReadDir(Root(runFile)) // Most projects have none.
	for _, entry := range entries {
		dir := filepath.Join(Root(runFile), entry.Name())
		hasContent := exists(filepath.Join(dir, FileName)) || exists(filepath.Join(dir, resourcesDirName))
		if isName(entry.Name()) && hasContent {
			names = append(names, entry.Name())
		}
	}
	return names
}

func isName(name string) bool { return len(validation.IsDNS1123Label(name)) == 0 }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// File returns the absolute path of the environment's file, which need not exist.
func (e *Environment) File() string { return filepath.Join(e.Dir, FileName) }

// ResourcesDir returns the absolute path of the environment's resources and other manifests, or "" if it has none.
func (e *Environment) ResourcesDir() string {
	if dir := filepath.Join(e.Dir, resourcesDirName); exists(dir) {
		return dir
	}
	return ""
}

// CheckKnown returns an error that lists the project's environments, unless this is one of them.
func (e *Environment) CheckKnown() error {
	known := Names(e.RunFile)
	if slices.Contains(known, e.Name) {
		return nil
	}
	list := "it has none"
	if len(known) > 0 {
		list = "it has " + strings.Join(known, ", ")
	}
	return fmt.Errorf(`the project %s has no environment %s (%s), and "dapr deploy -e %[2]s --context CONTEXT" would create it%[4]s`,
		e.Project, e.Name, list, nearest.Hint(e.Name, known))
}

// ChooseNamespace applies the flag --namespace. It can replace the default only until the environment has a cluster.
func (e *Environment) ChooseNamespace(namespace string) error {
	isSettled := e.stored.Namespace != "" || e.HasCluster()
	if isSettled && namespace != e.Namespace {
		return fmt.Errorf("the environment %s has the namespace %s, not %s: leave out --namespace", e.Name, e.Namespace, namespace)
	}
	e.Namespace = namespace
	return nil
}

// Others returns the project's other environments. It leaves out those whose file has a mistake, which no command can use.
func (e *Environment) Others() (others []*Environment) {
	for _, name := range Names(e.RunFile) {
		if other, err := load(e.RunFile, e.Project, name); err == nil && name != e.Name {
			others = append(others, other)
		}
	}
	return others
}

// checkApart refuses an environment that would share its release and its data with another one.
func (e *Environment) checkApart() error {
	for _, other := range e.Others() {
		if other.Namespace == e.Namespace && other.identity.isSame(e.identity) {
			return fmt.Errorf("the environments %s and %s would be one, because both have the namespace %s in the same cluster: give the newer one another namespace",
				e.Name, other.Name, e.Namespace)
		}
	}
	return nil
}
