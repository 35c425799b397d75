// Package mapping turns a run file and its resources into the values of the project's chart. It reads only the project's
// files, so a deployment and an export share it.
package mapping

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Project is a run file as a cluster or Compose runs it.
type Project struct {
	// Name is that of the release. Dir is the absolute path of the run file's directory.
	Name, Dir string
	Values    projectchart.Values
	// Builds has an entry for each key of Values.Images.
	Builds map[string]Build
	// Edits are the changes of the project's files that the builds need.
	Edits []Edit
	// Components lists what the sidecars must have once they run.
	Components []Component
	// SecretFiles has the file of each local secret store, by its key in projectchart.FilesSecret.
	SecretFiles map[string]SecretFile
	// SecretEnv has the variables of the envFiles, by app ID.
	SecretEnv map[string]map[string]string
	// SidecarNeeds has the variables that the settings of an app's resources name, by app ID.
	SidecarNeeds map[string][]string
	// OtherEnvironments has the namespaces of the project's other environments.
	OtherEnvironments []string
	// Warnings are about what differs from this machine.
	Warnings []string

	options Options
	// apps are the entries of the run file, with the IDs that they have when deployed.
	apps      []runfile.App
	obstacles []error
}

// Target is what runs a project.
type Target int

const (
	// Cluster is Kubernetes, through a deployment or an exported chart.
	Cluster Target = iota
	// Compose is Docker Compose.
	Compose
)

// Machine has the directories outside a project that it may refer to. Either may be "".
type Machine struct {
	Home string
	// DefaultResources is for the apps without resourcesPaths.
	DefaultResources string
}

// Options says where a project goes. The zero value is a cluster, without values of the user.
type Options struct {
	Machine Machine
	Target  Target
	// WithoutMTLS says that the cluster's sidecars have no certificates, so that no rule can tell the project's apps from others.
	WithoutMTLS bool
	// Given has the user's values, which can remove an obstacle.
	Given projectchart.Values
	// Environment is nil without -e. Its values are in Given.
	Environment *environment.Environment
	// ExportDir, which may be "", and ValueFiles are absolute paths.
	ExportDir  string
	ValueFiles []string
}

// Of maps a run file. It also returns everything that cannot work at the target, each as one line with its fix. The project
// is nil only if it has no name.
func Of(file *runfile.File, o Options) (_ *Project, obstacles []error) {
	name, err := Name(file)
	if err != nil {
		return nil, []error{err}
	}
	p := &Project{
		Name: name, Dir: filepath.Dir(file.Path), options: o,
		Values: projectchart.Values{Images: map[string]string{}, Apps: map[string]projectchart.App{}},
		Builds: map[string]Build{}, SecretFiles: map[string]SecretFile{}, SecretEnv: map[string]map[string]string{}, SidecarNeeds: map[string][]string{},
	}
	if o.Target == Compose {
		p.Values.Alerts.Enabled = new(false) // The rules select a namespace, which Compose lacks.
	}
	p.nameApps(file.Apps)
	p.addDatabases()
	r := p.loadResources(file)
	configurations := r.addConfigurations()
	for i, app := range r.apps {
		mapped := p.mapApp(app, configurations[i].Name())
		r.supplySidecar(app, configurations[i], &mapped)
		r.checkNeeds(app, configurations[i])
		p.addApp(app.AppID, mapped)
	}
	p.addMigrations()
	r.addToValues()
	p.noteEnvironment()
	p.warnOfSharedHosts()
	p.finishBuilds(file)
	return p, p.obstacles
}

// Target returns what runs the project.
func (p *Project) Target() Target { return p.options.Target }

// refuse notes an obstacle once, also if several apps have it.
func (p *Project) refuse(format string, args ...any) {
	text := printable.Sprintf(format, args...)
	if !slices.ContainsFunc(p.obstacles, func(known error) bool { return known.Error() == text }) {
		p.obstacles = append(p.obstacles, errors.New(text))
	}
}

func (p *Project) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}
