package testworld

import (
	"context"
	"io"
	"os"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
)

// DefaultStartTimeout is how long the apps may take to get ready, unless the user says otherwise.
const DefaultStartTimeout = 2 * time.Minute

// Options describes a test run.
type Options struct {
	// Apps are completed for the user's runtime folder, and have their programs. There is at least one.
	Apps []runner.RunOptions
	// AppID is the app whose sidecar the command gets as its own.
	AppID string
	// Command is the test command, and Env has its variables.
	Command, Env []string
	// Real has the names of the components that are not replaced.
	Real []string
	// Mock has the names of the apps, HTTPEndpoints and bindings that are replaced by mocks.
	Mock []string
	// Keep keeps the folder of each environment. SkipTime moves the clock while a client waits for a workflow.
	Keep, SkipTime bool
	// FixedAppPorts keeps the ports that the apps name.
	FixedAppPorts bool
	StartTimeout  time.Duration
	// Drive, if set, starts the command itself, as often as it needs to. sidecar is the gRPC address of the command's
	// sidecar. Such a run is sealed: it has only the replaced components, and the secret stores in Real.
	Drive func(ctx context.Context, sidecar string, launch Launch) error
	// Up, if set, replaces the command. It gets the variables that a process must change to use the environment; an empty
	// value removes one. The run then lasts until a test gives the environment back, or the process Owner ends.
	Up    func(variables map[string]string)
	Owner int
	// MaxEnvironments limits the further environments that tests have at once.
	MaxEnvironments int

	// In is the standard input of the command, or nil.
	In *os.File
	// Out and Err get the output of the command.
	Out, Err io.Writer
	// Signals delivers requests to end. The first ends the run, the second ends it without grace.
	Signals <-chan os.Signal
	// Info and Warn print status lines. Several goroutines call Warn.
	Info, Warn func(format string, args ...any)
}

// isMocked reports whether a mock replaces the app, HTTPEndpoint or binding with this name.
func (o *Options) isMocked(name string) bool { return slices.Contains(o.Mock, name) }

// canChangePort reports whether an environment may give an app another port than the one that it names. Only an app that
// the environment starts can learn its port from APP_PORT.
func (o *Options) canChangePort(app *runner.RunOptions) bool {
	return !o.FixedAppPorts && len(app.Command) > 0
}
