// Package runfile reads run files, which describe several apps, and writes Kubernetes
// manifests for the apps.
package runfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Name is the name of the run file when the user gives its directory.
const Name = "dapr.yaml"

// File is a run file.
type File struct {
	// Path is absolute, or apps.StandardInput.
	Path string
	// Name is the name set in the file, or "".
	Name string
	// ProjectDir is the directory of a file with "isolated: true", or "". On this machine, the apps of such a file have
	// their own namespace, which their Env does not name, and their sidecars run in this directory.
	ProjectDir string
	// Apps lists each app after its dependencies, and otherwise in the order of the file. Those with the same ID are
	// replicas.
	Apps []App
	// EnvFiles has the sorted absolute paths of the envFiles of all apps.
	EnvFiles []string
	// Warnings are about the file and its envFiles, such as unknown fields. The apps can run despite them.
	Warnings []*resource.Error
	// Dashboard says that "dapr run" starts the dashboard with the apps.
	Dashboard bool
}

// App is one app of a run file.
type App struct {
	// RunOptions has what the file says. Its Env has only the variables in the file, and its
	// paths are absolute.
	runner.RunOptions
	// RuntimePath is the parent of the .dapr directory that has the sidecar's executable, or "".
	RuntimePath string

	// Image and PullPolicy are for the app's container in Kubernetes. CreateService makes the
	// app reachable from outside the cluster.
	Image, PullPolicy string
	CreateService     bool
	// RunsOnce says that the file has "restart: no" for the app, although that is the default.
	RunsOnce bool
	// FileVariables has the sorted names of the variables in Env whose values come from an envFile.
	FileVariables []string
	// ClusterNamespace is the namespace in the app's manifests. A run file does not set it, and empty means Namespace.
	ClusterNamespace string
}

// Source says where a run file is.
type Source struct {
	// Path is a file, a directory that has a dapr.yaml or dapr.yml, or apps.StandardInput.
	Path string
	// Home is the directory that "~/" expands to, or "".
	Home  string
	Stdin io.Reader
	// Env has the variables that an envFile can refer to. The default is the environment of the process.
	Env interface {
		Lookup(name string) (string, bool)
	}
}

// AbsolutePath returns the path of the run file. The file may not exist.
func (s Source) AbsolutePath() (string, error) {
	if s.Path == apps.StandardInput {
		return s.Path, nil
	}
	return filepath.Abs(s.file())
}

// file returns the path of the run file, relative if the given path is.
func (s Source) file() string {
	if info, err := os.Stat(s.Path); err == nil && !info.IsDir() || err != nil && yamlfile.HasEnding(s.Path) {
		return s.Path
	}
	files, _, _ := yamlfile.List(s.Path) // reading the file reports the error
	for _, name := range []string{Name, "dapr.yml"} {
		if path := filepath.Join(s.Path, name); slices.Contains(files, path) {
			return path
		}
		if i := slices.IndexFunc(files, func(path string) bool { return strings.EqualFold(filepath.Base(path), name) }); i >= 0 {
			return files[i]
		}
	}
	return filepath.Join(s.Path, Name)
}

// Nearest returns the absolute path of the dapr.yaml or dapr.yml in a directory or in the nearest one above it, or "".
func Nearest(directory string) string {
	dir, err := filepath.Abs(directory)
	for ; err == nil; dir = filepath.Dir(dir) {
		for _, name := range []string{Name, "dapr.yml"} {
			if path := filepath.Join(dir, name); exists(path) {
				return path
			}
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	return ""
}

// Read reads a run file. The error lists all problems, with their line numbers. In self-hosted mode, check
// completes and validates the options of each app. For Kubernetes, check is nil.
func (s Source) Read(check func(*App) error) (*File, error) {
	path, text, err := s.open()
	if err != nil {
		return nil, err
	}
	name, dir := s.file(), filepath.Dir(path)
	if path == apps.StandardInput {
		name = "standard input"
		if dir, err = os.Getwd(); err != nil {
			return nil, err
		}
	}
	var content content
	r := &reader{Document: resource.ReadDocument(name, text, &content), home: s.Home, envFiles: make(map[string]bool)}
	r.file = name
	r.isSelfHosted = check != nil
	r.lookup = os.LookupEnv //nolint:forbidigo // the documented default of Source.Env
	if s.Env != nil {
		r.lookup = s.Env.Lookup
	}
	if len(content.Apps) > maxApps {
		r.Problem("apps", "%d apps are too many: the limit is %d; split the file", len(content.Apps), maxApps)
		return nil, r.Err()
	}
	if err := r.Err(); err != nil && content.Version == 0 && len(content.Apps) == 0 {
		return nil, err // the file could not be parsed far enough to find more errors
	}
	if content.Version < 1 {
		r.Problem("version", `missing: write "version: 1"`)
	}
	r.Require("apps", len(content.Apps) > 0)
	commonEnv := content.Common.Env // without the variables of envFile
	file := &File{Path: path, Name: content.Name, Dashboard: content.Dashboard}
	if content.Isolated {
		file.ProjectDir = dir
	}
	r.checkEnv(name, "common", content.Common.Env, content.Isolated)
	r.commonLayer = r.resolve("common", dir, &content.Common)
	steps := r.steps(dir, content.Steps, content.Common)
	for i, fields := range content.Apps {
		field := fmt.Sprintf("apps[%d]", i)
		r.checkEnv(name, field, fields.Env, content.Isolated)
		app := r.app(field, dir, fields, content.Common)
		app.SidecarDir = file.ProjectDir
		app.Steps = steps
		if app.Database != "" {
			app.DatabaseDir = filepath.Join(DataDir(dir), "postgres")
		}
		app.FileVariables = notWritten(app.Env, fields.Env, commonEnv)
		if check != nil && app.Dir != "" {
			r.Add(field, check(&app))
		}
		file.Apps = append(file.Apps, app)
	}
	r.checkReplicas(name, file.Apps, content.Apps)
	r.checkDatabases(file.Apps)
	shareDatabaseURLs(file.Apps)
	r.distinct(file.Apps, check != nil)
	r.oneTerminal(file.Apps)
	r.unusedResources(name, content.Common.ResourcesPaths, file.Apps)
	forCluster := check == nil && slices.ContainsFunc(file.Apps, func(app App) bool { return app.Image != "" })
	if path != apps.StandardInput && !forCluster && r.Err() == nil {
		r.unloadedResources(name, path, content.Common.ResourcesPaths, file.Apps)
	}
	file.Apps = r.order(file.Apps)
	file.EnvFiles = slices.Sorted(maps.Keys(r.envFiles))
	file.Warnings = slices.Concat(r.Warnings(), r.warnings)
	return file, r.Err()
}

// open returns the absolute path and the text of a run file.
func (s Source) open() (path string, text []byte, err error) {
	if path, err = s.AbsolutePath(); err != nil {
		return "", nil, err
	}
	if path == apps.StandardInput {
		if text, err = textfile.ReadAll(s.Stdin); err != nil {
			err = fmt.Errorf("standard input: %w", err)
		}
		return path, text, err
	}
	if !yamlfile.HasEnding(path) {
		return "", nil, fmt.Errorf("run file %s: its name must end in .yaml or .yml", s.Path)
	}
	text, err = textfile.Read(s.file())
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return path, text, err
	case yamlfile.HasEnding(s.Path):
		return "", nil, fmt.Errorf("there is no run file %s: give a file, a directory with a %s, or - for standard input", s.Path, Name)
	}
	return "", nil, fmt.Errorf("there is no %s in the directory %s", Name, s.Path)
}

// maxApps is the largest number of apps in a run file.
const maxApps = 1000

// distinct reports duplicate ports in self-hosted mode, and among replicas, which run only there.
func (r *reader) distinct(apps []App, selfHosted bool) {
	ports, owners := make(map[int]string), make(map[int]string)
	for i, app := range apps {
		field := fmt.Sprintf("apps[%d].", i)
		for flag, port := range app.ChosenPorts() {
			key := field + keyOf(flag)
			first, taken := ports[port]
			sameMachine := selfHosted || owners[port] == app.AppID
			switch {
			case !selfHosted && port > 65535:
				r.Problem(key, "%d is out of range: use a port from 1 to 65535", port)
			case sameMachine && taken && !strings.HasPrefix(first, field):
				r.Problem(key, "%d is also %s", port, first)
			case !taken:
				ports[port] = key
				owners[port] = app.AppID
			}
		}
	}
}

// oneTerminal reports an error for each app after the first that requests the terminal.
func (r *reader) oneTerminal(apps []App) {
	first := slices.IndexFunc(apps, func(app App) bool { return app.Terminal })
	for i, app := range apps {
		if app.Terminal && i != first {
			r.Problem(fmt.Sprintf("apps[%d].terminal", i), "%s has the terminal already: only one app can have it", apps[first].AppID)
		}
	}
}

// order sorts the apps so that each comes after its dependencies. It reports unknown dependencies and dependency
// cycles.
func (r *reader) order(apps []App) []App {
	index := make(map[string][]int)
	for i, app := range apps {
		index[app.AppID] = append(index[app.AppID], i)
	}
	var ordered []App
	const visiting, done = 1, 2
	state := make([]int, len(apps))
	var visit func(i int)
	visit = func(i int) {
		if state[i] == done {
			return
		}
		state[i] = visiting
		field := fmt.Sprintf("apps[%d].dependsOn", i)
		for _, id := range slices.Sorted(maps.Keys(apps[i].DependsOn)) {
			switch replicas := index[id]; {
			case len(replicas) == 0:
				r.Problem(field+"."+id, "there is no app %s in this file", id)
			case slices.ContainsFunc(replicas, func(other int) bool { return state[other] == visiting }):
				r.Problem(field+"."+id, "%s also waits for %s: remove one of the two", id, apps[i].AppID)
			default:
				for _, other := range replicas {
					visit(other)
				}
			}
		}
		state[i] = done
		ordered = append(ordered, apps[i])
	}
	for i := range apps {
		visit(i)
	}
	return ordered
}
