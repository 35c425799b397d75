// Package mapping turns a run file and its resources into the values of the project's chart. It reads only the project's
// files, so a deployment and an export share it.
package mapping

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/apps"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/printable"
	"github.com/hyperdapr/dapr/pkg/textfile"
)

// Project is a run file as a cluster runs it.
type Project struct {
	// Name is that of the release. Dir is the absolute path of the run file's directory.
	Name, Dir string
	Values    projectchart.Values
	// Builds has the directory with the Dockerfile for each key of Values.Images.
	Builds map[string]string
	// SecretFiles has the file of each local secret store, by its key in projectchart.FilesSecret.
	SecretFiles map[string]SecretFile
	// SecretEnv has the variables of the envFiles, by app ID.
	SecretEnv map[string]map[string]string
	// Warnings are about what the cluster will lack.
	Warnings []string

	problems []error
}

// SecretFile is the file of a secret store.
type SecretFile struct {
	// Path is absolute. The file may not exist.
	Path string
	// Optional says that the store opens without the file.
	Optional bool
}

// HasSecrets reports whether the file exists and is more than the empty object of a new project.
func (f SecretFile) HasSecrets() bool {
	content, err := textfile.Read(f.Path)
	return err == nil && strings.Join(strings.Fields(string(content)), "") != "{}"
}

// validName leaves room for the suffix of a server's pod, whose revision label has at most 63 characters.
var validName = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,41}[a-z0-9])?$`)

// Name returns the name of a run file's release: its field name, or else the name of its directory.
func Name(file *runfile.File) (string, error) {
	if file.Path == apps.StandardInput {
		return "", errors.New("a project cannot come from standard input: give the run file or its directory")
	}
	name := cmp.Or(file.Name, filepath.Base(filepath.Dir(file.Path)))
	switch {
	case name == "dapr":
		return "", fmt.Errorf(`"dapr" is the name of the control plane's release: write another name into %s, as in "name: shop"`, file.Path)
	case !validName.MatchString(name):
		return "", fmt.Errorf(`%q cannot name a release: write a name of up to 43 lowercase letters, digits and inner dashes into %s, as in "name: shop"`, name, file.Path)
	}
	return name, nil
}

// Machine has the directories outside a project that it may refer to. Either may be "".
type Machine struct {
	Home string
	// DefaultResources is for the apps without resourcesPaths.
	DefaultResources string
}

// Of maps a run file. The error lists everything that cannot work in a cluster.
func Of(file *runfile.File, m Machine) (*Project, error) {
	name, err := Name(file)
	if err != nil {
		return nil, err
	}
	p := &Project{
		Name: name, Dir: filepath.Dir(file.Path),
		Values: projectchart.Values{Images: map[string]string{}, Apps: map[string]projectchart.App{}},
		Builds: map[string]string{}, SecretFiles: map[string]SecretFile{}, SecretEnv: map[string]map[string]string{},
	}
	loaded := &resources{Project: p, home: m.Home, apps: file.Apps, configurations: map[string]string{}}
	for _, app := range file.Apps {
		if len(app.ResourcesPaths) == 0 && m.DefaultResources != "" {
			app.ResourcesPaths = []string{m.DefaultResources}
		}
		loaded.addComponentsOf(app)
		p.addApp(app, loaded.addConfigurationOf(app))
	}
	loaded.finish()
	p.checkContexts(file.EnvFiles)
	if len(p.problems) > 0 {
		return nil, printable.KeepLines(fmt.Errorf("the project cannot be deployed:\n%w", errors.Join(p.problems...)))
	}
	return p, nil
}

// refuse notes a problem once, also if several apps have it.
func (p *Project) refuse(format string, args ...any) {
	problem := errors.New("  " + printable.Sprintf(format, args...))
	if !slices.ContainsFunc(p.problems, func(known error) bool { return known.Error() == problem.Error() }) {
		p.problems = append(p.problems, problem)
	}
}

func (p *Project) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// addApp adds an entry of the run file. A repeated app ID adds a replica.
func (p *Project) addApp(app runfile.App, configuration string) {
	if mistakes := validation.IsDNS1035Label(app.AppID); len(mistakes) > 0 {
		p.refuse("the app ID %q cannot name a Deployment: use lowercase letters, digits and inner dashes", app.AppID)
	}
	for id, stage := range app.DependsOn {
		if stage == runner.Completed {
			p.refuse(`the app %s must complete, but a cluster would restart it: move it to "steps" if it only prepares this machine, or do its work when %s starts`, id, app.AppID)
		}
	}
	mapped := p.mapApp(app, configuration)
	first, isReplica := p.Values.Apps[app.AppID]
	if isReplica {
		mapped.Replicas = first.Replicas
		if !reflect.DeepEqual(first, mapped) {
			p.refuse("the entries of the app %s differ, but its pods are all alike: give them the same command, variables and settings, and use \"appPort: 0\"", app.AppID)
		}
		mapped.Replicas = max(first.Replicas, 1) + 1
	}
	p.Values.Apps[app.AppID] = mapped
}

func (p *Project) mapApp(app runfile.App, configuration string) projectchart.App {
	mapped := projectchart.App{Port: app.AppPort, Env: p.mapVariables(app)}
	if app.FreeAppPort {
		mapped.Port = projectchart.AppPort
		mapped.AssignedPort = cmp.Or(app.AppProtocol, "http") == "http" && !app.AppSSL
	}
	// The chart sets the app's port, and the other two only avoid conflicts on one machine.
	app.AppPort = 0
	app.MetricsPort = 0
	app.UnixDomainSocket = ""
	mapped.Annotations = app.Annotations(configuration)

	if app.CreateService {
		mapped.Service = "LoadBalancer"
		if mapped.Port == 0 {
			p.refuse("the app %s has createService, but no appPort", app.AppID)
		}
	}
	if app.Image == "" {
		p.addBuild(app, &mapped)
		return mapped
	}
	// As in "dapr run -k", the image has its own command, and that of the run file is for this machine.
	mapped.Image = app.Image
	mapped.ImagePullPolicy = app.PullPolicy
	return mapped
}

// mapVariables returns the variables of the field env, and keeps those of envFile apart.
func (p *Project) mapVariables(app runfile.App) map[string]any {
	env := make(map[string]any)
	secret := make(map[string]string)
	for _, variable := range app.Env {
		name, value, _ := strings.Cut(variable, "=")
		if slices.Contains(app.FileVariables, name) {
			secret[name] = value
		} else {
			env[name] = value
		}
		if annotation, isToken := tokenAnnotations[name]; isToken {
			p.warn("In a cluster, the sidecar of %s does not get %s: name a Secret with the token in the annotation %s", app.AppID, name, annotation)
		}
	}
	if len(secret) > 0 {
		p.SecretEnv[app.AppID] = secret
	}
	return env
}

var tokenAnnotations = map[string]string{"DAPR_API_TOKEN": "dapr.io/api-token-secret", "APP_API_TOKEN": "dapr.io/app-token-secret"}

// ReadSecretFiles returns the content of the SecretFiles that exist. It rejects a file that its store could not read.
func (p *Project) ReadSecretFiles() (map[string][]byte, error) {
	files := make(map[string][]byte)
	for key, file := range p.SecretFiles {
		content, err := textfile.Read(file.Path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case !json.Valid(content):
			return nil, fmt.Errorf(`%s is not JSON: "dapr lint" shows the mistake`, file.Path)
		default:
			files[key] = content
		}
	}
	return files, nil
}
