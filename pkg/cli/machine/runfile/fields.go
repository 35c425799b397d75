package runfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

// content is the content of a run file.
type content struct {
	Version   int    `json:"version"`
	Name      string `json:"name"`
	Isolated  bool   `json:"isolated"`
	Dashboard bool   `json:"dashboard"`
	Common    shared `json:"common"`
	Steps     []step `json:"steps"`
	Apps      []one  `json:"apps"`
}

// shared has the fields that can be set for one app or, in the section "common", for all apps.
// Pointers distinguish a missing value from an empty one.
type shared struct {
	ConfigFilePath       string            `json:"configFilePath"`
	ResourcesPath        string            `json:"resourcesPath"` // deprecated
	ResourcesPaths       list              `json:"resourcesPaths"`
	RuntimePath          string            `json:"runtimePath"`
	Env                  map[string]string `json:"env"`
	EnvFile              list              `json:"envFile"`
	AppProtocol          string            `json:"appProtocol"`
	AppSSL               *bool             `json:"appSSL"`
	APIListenAddresses   string            `json:"apiListenAddresses"`
	PlacementHostAddress *string           `json:"placementHostAddress"`
	SchedulerHostAddress *string           `json:"schedulerHostAddress"`
	LogLevel             string            `json:"logLevel"`
	DaprdLogDestination  string            `json:"daprdLogDestination"`
	AppLogDestination    string            `json:"appLogDestination"`
	// Options has the fields that package sidecaroption defines.
	Options optionFields `json:"-"`
}

// one has the fields of one app.
type one struct {
	shared
	AppID                    string   `json:"appID"`
	Replica                  bool     `json:"replica"`
	DependsOn                others   `json:"dependsOn"`
	Database                 database `json:"database"`
	Restart                  string   `json:"restart"`
	Watch                    list     `json:"watch"`
	WatchIgnore              list     `json:"watchIgnore"`
	Terminal                 bool     `json:"terminal"`
	AppDirPath               string   `json:"appDirPath"`
	AppPort                  *int     `json:"appPort"`
	AppChannelAddress        string   `json:"appChannelAddress"`
	Command                  []string `json:"command"`
	DaprHTTPPort             int      `json:"daprHTTPPort"`
	DaprGRPCPort             int      `json:"daprGRPCPort"`
	DaprInternalGRPCPort     int      `json:"daprInternalGRPCPort"`
	MetricsPort              int      `json:"metricsPort"`
	ProfilePort              int      `json:"profilePort"`
	UnixDomainSocket         string   `json:"unixDomainSocket"`
	ContainerImage           string   `json:"containerImage"`
	ContainerImagePullPolicy string   `json:"containerImagePullPolicy"`
	CreateService            bool     `json:"createService"`
}

// list is a list of strings, written as a YAML sequence or as one comma-separated string.
type list []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (l *list) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*l = strings.Split(n.Value, ",")
		return nil
	}
	if n.Decode((*[]string)(l)) != nil {
		return errors.New("must be a list of texts")
	}
	return nil
}

// paths returns the items as paths relative to base, or a single path if the commas are part of its
// name.
func (l list) paths(base string) []string {
	found := func(path string) bool {
		return filepath.IsAbs(path) && exists(path) || exists(filepath.Join(base, path))
	}
	missing := func(path string) bool { return !found(strings.TrimSpace(path)) }
	if whole := strings.Join(l, ","); slices.ContainsFunc(l, missing) && found(whole) {
		return []string{whole}
	}
	return l
}

// others maps the IDs of an app's dependencies to the stage that each must reach. It is written as a
// mapping, or as a list, which means the stage "started".
type others map[string]string

// UnmarshalYAML implements yaml.Unmarshaler.
func (o *others) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.MappingNode {
		return n.Decode((*map[string]string)(o))
	}
	var ids list
	if err := ids.UnmarshalYAML(n); err != nil {
		return errors.New("must be a list of app ids, or a mapping such as {orders: healthy}")
	}
	*o = make(others)
	for _, id := range ids {
		(*o)[strings.TrimSpace(id)] = string(runner.Started)
	}
	return nil
}

// keyOf returns the field that does the same as a flag of "dapr run".
func keyOf(flag string) string {
	switch flag {
	case "app-id":
		return "appID"
	case "config":
		return "configFilePath"
	case "resources-path":
		return "resourcesPaths"
	case "dapr-listen-addresses":
		return "apiListenAddresses"
	}
	return sidecaroption.Field(flag)
}

// reader turns the content of a run file into apps and collects the errors.
type reader struct {
	*resource.Document
	home     string
	lookup   func(name string) (string, bool)
	envFiles map[string]bool // those that were read
	// commonLayer has the variables of the section "common".
	commonLayer envLayer
	warnings    []*resource.Error
	// file is the name of the run file in messages.
	file string
	// isSelfHosted says that the apps are about to run on this machine.
	isSelfHosted bool
}

// warn adds a warning that does not fail "dapr lint".
func (r *reader) warn(file, field, format string, args ...any) {
	r.warnings = append(r.warnings, &resource.Error{File: file, Field: field, Harmless: true, Message: fmt.Sprintf(format, args...)})
}

// reference matches ${NAME} and ${NAME:-default} anywhere. It matches $NAME only as a whole value, because passwords have
// that form too.
var reference = regexp.MustCompile(`\$\{[A-Za-z_]\w*(\}|:?[-+?=])|^\$[A-Z_][A-Z0-9_]*$`)

// checkEnv checks the field env as it is written, without the variables of envFile. Its messages have no value, which
// may be a secret.
func (r *reader) checkEnv(file, field string, env map[string]string, isolated bool) {
	for _, name := range slices.Sorted(maps.Keys(env)) {
		key := field + ".env." + name
		switch {
		case name == "NAMESPACE" && isolated:
			r.Problem(key, `an isolated project has its own namespace: remove this variable, or "isolated: true"`)
		case reference.MatchString(env[name]):
			r.warn(file, key, "env does not expand variables, so the app and its sidecar get the reference as text: "+
				"move the line to an envFile, or remove it to pass on the variable of the shell")
		}
	}
}

// resolve makes the paths of shared fields absolute, and adds the variables of envFile to env. It returns where they are from.
func (r *reader) resolve(field, base string, s *shared) envLayer {
	layer := envLayer{written: s.Env}
	s.ConfigFilePath = r.path(field+".configFilePath", base, s.ConfigFilePath, false)
	s.RuntimePath = r.path(field+".runtimePath", base, s.RuntimePath, true)
	variables := make(map[string]string)
	for i, path := range s.EnvFile.paths(base) {
		key := fmt.Sprintf("%s.envFile[%d]", field, i)
		if path = r.path(key, base, strings.TrimSpace(path), false); path != "" {
			r.readVariables(key, path, variables)
			layer.files = append(layer.files, path)
		}
	}
	maps.Copy(variables, s.Env)
	s.Env = variables
	given := s.ResourcesPaths.paths(base)
	s.ResourcesPaths = nil
	add := func(field, path string) {
		if path = r.path(field, base, path, true); path != "" {
			s.ResourcesPaths = append(s.ResourcesPaths, path)
		}
	}
	for i, path := range given {
		add(fmt.Sprintf("%s.resourcesPaths[%d]", field, i), strings.TrimSpace(path))
	}
	add(field+".resourcesPath", s.ResourcesPath)
	return layer
}

// notWritten returns the names of the variables whose values are in none of the fields env.
func notWritten(env []string, fields ...map[string]string) (names []string) {
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		hasIt := func(field map[string]string) bool {
			written, found := field[name]
			return found && written == value
		}
		if !slices.ContainsFunc(fields, hasIt) {
			names = append(names, name)
		}
	}
	return names
}

// readVariables adds the environment variables in a file.
func (r *reader) readVariables(field, path string, to map[string]string) {
	warnings, err := readEnvFile(path, r.lookup, to)
	if err != nil {
		r.Problem(field, "%s", err)
	}
	if r.envFiles[path] { // several apps can share it
		return
	}
	r.envFiles[path] = true
	for _, w := range warnings {
		r.warnings = append(r.warnings, &resource.Error{File: path, Line: w.Line, Message: w.Message, Harmless: true})
	}
}

// path returns the absolute path of a file or, if isDir is true, of a directory. It returns "" if the
// path is not given or does not exist.
func (r *reader) path(field, base, given string, isDir bool) string {
	path := r.existing(field, base, given)
	if info, err := os.Stat(path); path == "" || err != nil || info.IsDir() == isDir {
		return path
	}
	kind := "file"
	if isDir {
		kind = "directory"
	}
	r.Problem(field, "%s is not a %s", path, kind)
	return ""
}

// existing returns the absolute path of a file or directory, or "" if it is not given or does not
// exist.
func (r *reader) existing(field, base, given string) string {
	if slashed := strings.ReplaceAll(given, `\`, "/"); slashed != given && exists(filepath.Join(base, slashed)) && !exists(filepath.Join(base, given)) {
		given = slashed // The file was written on Windows.
	}
	path := given
	switch rest, below := strings.CutPrefix(filepath.ToSlash(given), "~/"); {
	case given == "":
		return ""
	case below && r.home == "":
		r.Problem(field, "%s is in the home directory, but the environment does not name one: set HOME", given)
		return ""
	case below:
		path = filepath.Join(r.home, rest)
	case !filepath.IsAbs(given):
		path = filepath.Join(base, given)
	}
	if _, err := os.Stat(path); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%s does not exist", path)
		}
		r.Problem(field, "%s", err)
		return ""
	}
	return filepath.Clean(path)
}

// app turns the fields of an app into an App. base is the directory of the run file.
func (r *reader) app(field, base string, f one, common shared) App {
	r.Require(field+".appDirPath", f.AppDirPath != "")
	dir := r.appDir(field+".appDirPath", base, f.AppDirPath)
	var layer envLayer
	if dir != "" {
		layer = r.resolve(field, dir, &f.shared)
		// Files in the app's .dapr directory take precedence over those of the section "common".
		f.useDefaults(filepath.Join(dir, layout.FolderName), "resources")
		f.AppID = cmp.Or(f.AppID, filepath.Base(dir))
	}
	f.inherit(common)
	if f.RuntimePath != "" {
		f.useDefaults(filepath.Join(f.RuntimePath, layout.FolderName), "components")
	}
	o := runner.RunOptions{
		Key: keyOf, Command: f.Command, Dir: dir, Terminal: f.Terminal, Database: f.Database.ownerFor(f.AppID),
		AppID: f.AppID, AppProtocol: f.AppProtocol, AppChannelAddress: cmp.Or(f.AppChannelAddress, "127.0.0.1"),
		AppSSL: isTrue(f.AppSSL), LogLevel: f.LogLevel, Sidecar: f.Options.over(common.Options),
		HTTPPort: f.DaprHTTPPort, GRPCPort: f.DaprGRPCPort, InternalGRPCPort: f.DaprInternalGRPCPort,
		MetricsPort: max(f.MetricsPort, 0), ProfilePort: f.ProfilePort,
		ListenAddresses: f.APIListenAddresses, UnixDomainSocket: f.UnixDomainSocket,
		Config: f.ConfigFilePath, ResourcesPaths: f.ResourcesPaths,
		Restart:    runner.Restart(r.choice(field+".restart", f.Restart, string(runner.RestartNever), string(runner.RestartOnFailure), string(runner.RestartAlways))),
		LogFolder:  filepath.Join(dir, layout.FolderName, "logs"),
		AppLog:     runner.Destination(r.choice(field+".appLogDestination", f.AppLogDestination, runner.Destinations()...)),
		SidecarLog: runner.Destination(r.choice(field+".daprdLogDestination", cmp.Or(f.DaprdLogDestination, string(runner.ToFile)), runner.Destinations()...)),
	}
	if f.AppPort != nil {
		o.AppPort, o.FreeAppPort = max(*f.AppPort, 0), *f.AppPort == 0
	}
	// The common health check is meant for the apps with a port, and not for a worker or a migration.
	hasPort := o.AppPort != 0 || o.FreeAppPort
	asksItself := f.Options.over(nil).IsOn(sidecaroption.AppHealthCheck)
	if r.isSelfHosted && !hasPort && !asksItself {
		o.Sidecar = o.Sidecar.With(sidecaroption.AppHealthCheck, "")
	}
	for id, stage := range f.DependsOn {
		if o.DependsOn == nil {
			o.DependsOn = make(map[string]runner.Stage)
		}
		o.DependsOn[id] = runner.Stage(r.choice(field+".dependsOn."+id, stage, string(runner.Started), string(runner.Healthy), string(runner.Completed)))
	}
	for i, path := range f.Watch.paths(dir) {
		if path = r.existing(fmt.Sprintf("%s.watch[%d]", field, i), dir, strings.TrimSpace(path)); path != "" {
			o.Watch = append(o.Watch, path)
		}
	}
	for i, pattern := range f.WatchIgnore {
		if err := runner.CheckIgnore(pattern); err != nil {
			r.Problem(fmt.Sprintf("%s.watchIgnore[%d]", field, i), "%s", err)
		} else {
			o.WatchIgnore = append(o.WatchIgnore, pattern)
		}
	}
	if f.PlacementHostAddress != nil {
		o.PlacementHostAddress, o.NoPlacement = *f.PlacementHostAddress, strings.TrimSpace(*f.PlacementHostAddress) == ""
	}
	if f.SchedulerHostAddress != nil {
		o.SchedulerHostAddress, o.NoScheduler = *f.SchedulerHostAddress, strings.TrimSpace(*f.SchedulerHostAddress) == ""
	}
	o.Env = asEnviron(f.Env)
	o.EnvFiles = r.envFilesOf(o.Env, r.commonLayer, layer)
	return App{
		RunOptions: o, RuntimePath: f.RuntimePath, Image: f.ContainerImage, CreateService: f.CreateService,
		RunsOnce:   f.Restart != "" && o.Restart == runner.RestartNever,
		PullPolicy: r.choice(field+".containerImagePullPolicy", f.ContainerImagePullPolicy, "Always", "IfNotPresent", "Never"),
	}
}

// inherit fills the app's unset fields from the section "common". The app gets the environment
// variables of both.
func (s *shared) inherit(common shared) {
	env := maps.Clone(common.Env)
	if env == nil {
		env = make(map[string]string)
	}
	maps.Copy(env, s.Env)
	own, theirs := reflect.ValueOf(s).Elem(), reflect.ValueOf(common)
	for i := range own.NumField() {
		if own.Field(i).IsZero() {
			own.Field(i).Set(theirs.Field(i))
		}
	}
	s.Env = env
}

// useDefaults uses the Configuration and the resources in a directory if the app has none yet.
func (s *shared) useDefaults(dir, resources string) {
	if path := filepath.Join(dir, "config.yaml"); s.ConfigFilePath == "" && exists(path) {
		s.ConfigFilePath = path
	}
	if path := filepath.Join(dir, resources); len(s.ResourcesPaths) == 0 && exists(path) {
		s.ResourcesPaths = list{path}
	}
}

// choice returns the allowed value that matches value, in its canonical spelling. The first is the
// default.
func (r *reader) choice(field, value string, allowed ...string) string {
	r.OneOf(field, value, allowed...)
	for _, a := range allowed {
		if strings.EqualFold(a, value) {
			return a
		}
	}
	return allowed[0]
}

func isTrue(b *bool) bool { return b != nil && *b }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
