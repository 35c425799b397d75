package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// RunOptions are options of Run. For ports of 0 or less, Run chooses free ones.
type RunOptions struct {
	// Layout is the runtime directory. Required.
	Layout layout.Layout
	// Daprd is the sidecar's executable. Required.
	Daprd string
	// Watchdog is a command that calls Watch with its standard input. It ends the run if
	// this process is killed. Required, but not used on Windows.
	Watchdog []string
	// Env is the environment of both programs, in the form of os.Environ.
	Env []string
	// EnvFiles keeps the part of Env that is from envFiles current at each start of the app. It may be nil.
	EnvFiles *EnvFiles
	// Command is the command line of the app. If it is empty, only the sidecar runs.
	Command []string
	// Dir is the working directory of both programs; empty means that of this process.
	Dir string
	// SidecarDir replaces Dir for the sidecar, unless it is empty. Relative paths in components start there.
	SidecarDir string
	// Grace is the grace period for each step of the shutdown (see process.DefaultGrace); 0 means the value of
	// DAPR_GRACE_PERIOD in Env, or else process.DefaultGrace.
	Grace time.Duration
	// Key returns the name of an option in error messages. Its argument is the flag of "dapr
	// run" without dashes. Without Key, messages name the flag.
	Key func(flag string) string

	// AppID is generated if it is empty.
	AppID string
	// AppPort is the port that the app listens on; 0 or less if it listens on none.
	AppPort           int
	AppProtocol       string
	AppChannelAddress string
	AppSSL            bool

	// Sidecar has the options that the sidecar gets as they are.
	Sidecar sidecaroption.Texts

	HTTPPort         int
	GRPCPort         int
	InternalGRPCPort int
	MetricsPort      int
	ProfilePort      int
	// ListenAddresses is a comma-separated list; empty means loopback only.
	ListenAddresses string
	// UnixDomainSocket is a directory for Unix domain sockets, which the APIs then use instead of the HTTP and gRPC
	// ports.
	UnixDomainSocket string

	// Config is the file of the Configuration; empty means the default one, if it exists.
	Config string
	// ResourcesPaths are directories with resources; none means the default directory.
	ResourcesPaths []string
	// NoLocalRedis prevents the embedded Redis from replacing a server that a component expects on this
	// machine.
	NoLocalRedis bool
	// PlacementHostAddress and SchedulerHostAddress select external services instead of the local service.
	PlacementHostAddress string
	SchedulerHostAddress string
	// NoPlacement turns actors off, and NoScheduler jobs and reminders.
	NoPlacement, NoScheduler bool

	LogLevel  string
	LogAsJSON bool

	// LogFolder is the directory for the logs of the app and of the sidecar; empty means the one in Layout. The
	// merged log of both is always in Layout.
	LogFolder string
	// LogRoot replaces the runtime directory for all logs, so that the run does not count as the app's last one.
	LogRoot string
	// AppLog and SidecarLog are where the output goes; empty means ToBoth.
	AppLog, SidecarLog Destination

	// FreeAppPort chooses a free port for the app, which reads it from APP_PORT.
	FreeAppPort bool
	// Restart is the app's restart policy; empty means never.
	Restart Restart
	// Watch has the paths of files and directories, absolute or relative to Dir. When one of them changes, the app
	// restarts.
	Watch []string
	// WatchIgnore has patterns for the paths to ignore below the directories of Watch. They have the syntax of a
	// .gitignore in Dir.
	WatchIgnore []string
	// Terminal gives the app a pseudo-terminal that is connected to the user's, except on Windows. Of the apps of a
	// run file, only one with Terminal reads the standard input.
	Terminal bool
	// DependsOn has the ids of the apps in the same run file that this one waits for.
	DependsOn map[string]Stage
	// Database is the ID of the app whose PostgreSQL database this one gets as DatabaseVariable, or "" for none.
	Database string
	// DatabaseDir has the data of those databases for which Env has no URL. It is required with Database.
	DatabaseDir string
	// Steps must succeed before the app starts. The apps of a run file have the same steps, which run once for all.
	Steps []Step

	// Isolation is set for a run that has its own runtime directory.
	Isolation Isolation

	replica replica
	// databaseURL leads to the server that the run has opened for Database, or is "".
	databaseURL string
	// components are those that the app uses.
	components []*resource.Component
	// ignore has the parsed patterns of WatchIgnore.
	ignore ignoreRules
	// join is set if the app uses the sidecars of a cluster.
	join *join.Options
	// noLogs is set for a PrivateSidecar, whose log must not replace that of the app's last run.
	noLogs bool
}

// Restart is a restart policy: it says when an app that has exited is restarted.
type Restart string

// The values of Restart.
const (
	RestartNever     Restart = "no"
	RestartOnFailure Restart = "on-failure"
	RestartAlways    Restart = "always"
)

// Stage is the state that an app must reach before the apps that depend on it start.
type Stage string

// The stages.
const (
	Started   Stage = "started"
	Healthy   Stage = "healthy"   // listens on its port, and passes its health check
	Completed Stage = "completed" // has exited with code 0
)

// Destination is where the output of a program goes.
type Destination string

// The destinations.
const (
	ToBoth    Destination = "fileAndConsole"
	ToFile    Destination = "file"
	ToConsole Destination = "console"
)

// Destinations returns the names of all destinations.
func Destinations() []string { return []string{string(ToBoth), string(ToFile), string(ToConsole)} }

var (
	appProtocols = []string{"grpc", "grpcs", "http", "https", "h2c"}
	logLevels    = []string{"debug", "info", "warn", "error", "fatal"}
)

// AppProtocols returns the supported protocols of apps.
func AppProtocols() []string { return slices.Clone(appProtocols) }

// LogLevels returns the log levels of the sidecar, from the most to the least detailed.
func LogLevels() []string { return slices.Clone(logLevels) }

// option returns the name of an option in error messages.
func (o *RunOptions) option(flag string) string {
	if o.Key != nil {
		return o.Key(flag)
	}
	return "--" + flag
}

// Complete sets defaults and returns all validation errors of the options. Run calls it too.
func (o *RunOptions) Complete() error {
	o.AppPort = max(o.AppPort, 0)
	o.AppProtocol = strings.ToLower(o.AppProtocol)
	if len(spelling.List(o.ListenAddresses)) == 0 {
		o.ListenAddresses = loopback()
	}
	var dirErr error
	if o.UnixDomainSocket != "" && !filepath.IsAbs(o.UnixDomainSocket) {
		o.UnixDomainSocket, dirErr = filepath.Abs(filepath.Join(o.Dir, o.UnixDomainSocket))
	}
	return errors.Join(
		dirErr,
		o.checkID(),
		o.oneOf("app-protocol", &o.AppProtocol, "http", appProtocols),
		o.oneOf("log-level", &o.LogLevel, "info", logLevels),
		o.checkSizes(),
		o.completeGrace(),
		o.distinctPorts(),
		o.checkCommand(),
		o.completeWatch(),
		o.completeFiles(),
	)
}

// longestGrace is the maximum grace period. A sidecar accepts no longer one when it is paused for a drain.
const longestGrace = time.Hour

func (o *RunOptions) completeGrace() error {
	const variable = "DAPR_GRACE_PERIOD"
	text := environ.Get(o.Env, variable)
	if o.Grace > 0 || text == "" {
		return nil
	}
	grace, err := schedule.ParseDuration(text)
	if err != nil || grace < time.Second || grace > longestGrace {
		return fmt.Errorf("%s is %q: use a duration from 1s to %s, such as 30s", variable, text, longestGrace)
	}
	o.Grace = grace
	return nil
}

// ComponentDir returns the working directory of the sidecar, where the relative paths in components start. It is empty
// for that of this process.
func (o *RunOptions) ComponentDir() string { return cmp.Or(o.SidecarDir, o.Dir) }

// completeWatch makes the watched paths absolute, and reads the patterns.
func (o *RunOptions) completeWatch() error {
	base, err := filepath.Abs(o.Dir)
	if err != nil && len(o.Watch) > 0 {
		return err
	}
	o.Watch = slices.Clone(o.Watch)
	for i, path := range o.Watch {
		if !filepath.IsAbs(path) {
			path = filepath.Join(base, path)
		}
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("%s: %w", o.option("watch"), err)
		}
		o.Watch[i] = filepath.Clean(path)
	}
	if o.ignore, err = newIgnoreRules(base, o.WatchIgnore); err != nil {
		return fmt.Errorf("%s %w", o.option("watch-ignore"), err)
	}
	o.ignore.command = o.Command
	o.ignore.steps = o.Steps
	return nil
}

func (o *RunOptions) checkID() error {
	if err := security.CheckAppID(o.AppID); err != nil {
		return fmt.Errorf("%s %q %w", o.option("app-id"), o.AppID, err)
	}
	return nil
}

func (o *RunOptions) checkSizes() error {
	var errs []error
	for _, option := range sidecaroption.In(sidecaroption.Run | sidecaroption.RunFile) {
		size := o.Sidecar[option.Flag]
		if option.Kind != sidecaroption.Size || size == "" {
			continue
		}
		if _, err := quantity.Parse(size); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", o.option(option.Flag), err))
		}
	}
	return errors.Join(errs...)
}

func (o *RunOptions) checkCommand() error {
	if len(o.Command) == 0 {
		return nil
	}
	isPath := filepath.Base(o.Command[0]) != o.Command[0]
	isPrepared := len(o.Steps) > 0 || slices.Contains(slices.Collect(maps.Values(o.DependsOn)), Completed)
	if isPath && isPrepared {
		return nil // A step may create the program, such as .venv/bin/python.
	}
	if _, _, err := lookpath.Find(o.Dir, o.Env, o.Command[0]); err != nil {
		return notFound(o.Command[0], err)
	}
	return nil
}

// notFound explains why an app's command was not found. Go does not run programs from the current directory
// unless they are given with a path.
func notFound(command string, err error) error {
	if errors.Is(err, exec.ErrDot) {
		return fmt.Errorf("the app's command %q is in the current directory, not in the PATH: use %s", command, "."+string(filepath.Separator)+command)
	}
	return fmt.Errorf("the app's command %q was not found: %w", command, errors.Unwrap(err))
}

func (o *RunOptions) oneOf(flag string, value *string, fallback string, known []string) error {
	if *value == "" {
		*value = fallback
	}
	if slices.Contains(known, *value) {
		return nil
	}
	hint := "use " + strings.Join(known, ", ")
	if n := nearest.Name(*value, known); n != "" {
		hint = fmt.Sprintf("did you mean %s? (%s)", n, hint)
	}
	return fmt.Errorf("%s %q is not known: %s", o.option(flag), *value, hint)
}

// ChosenPorts returns the flags and the numbers of the ports that the user chose.
func (o *RunOptions) ChosenPorts() iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		for _, p := range []struct {
			flag string
			port int
		}{
			{"app-port", o.AppPort},
			{"dapr-http-port", o.HTTPPort},
			{"dapr-grpc-port", o.GRPCPort},
			{"dapr-internal-grpc-port", o.InternalGRPCPort},
			{"metrics-port", o.MetricsPort},
			{"profile-port", o.ProfilePort},
		} {
			if p.port > 0 && !yield(p.flag, p.port) {
				return
			}
		}
	}
}

func (o *RunOptions) distinctPorts() error {
	taken := make(map[int]string)
	for flag, port := range o.ChosenPorts() {
		name := o.option(flag)
		if port > 65535 {
			return fmt.Errorf("%s %d is out of range: use a port from 1 to 65535", name, port)
		}
		if other, ok := taken[port]; ok {
			return fmt.Errorf("%s and %s are both %d: give each its own port", other, name, port)
		}
		taken[port] = name
	}
	return nil
}

// completeFiles sets the default files. The sidecar reports errors in them.
func (o *RunOptions) completeFiles() error {
	if o.join != nil {
		return nil // the cluster has the resources
	}
	var errs []error
	if o.Config != "" {
		if _, err := os.Stat(o.Config); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", o.option("config"), err))
		}
	} else if layout.Exists(o.Layout.Config()) {
		o.Config = o.Layout.Config()
	}
	if len(o.ResourcesPaths) == 0 && layout.Exists(o.Layout.Components()) {
		o.ResourcesPaths = []string{o.Layout.Components()}
	}
	var err error
	if o.components, err = o.readComponents(); err != nil {
		errs = append(errs, fmt.Errorf("%s: %w", o.option("resources-path"), err))
	}
	return errors.Join(errs...)
}

// readComponents returns the app's components. An error means that a directory cannot be read.
func (o *RunOptions) readComponents() ([]*resource.Component, error) {
	loaded, err := resource.Disk{Folders: o.ResourcesPaths, Filter: resource.Filter{AppID: o.AppID}}.Load(context.Background())
	return resource.Select[*resource.Component](loaded.Resources), err
}
