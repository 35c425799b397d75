package testworld

import (
	"context"
	"io"
	"os"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// DefaultStartTimeout is how long the apps may take to get ready, unless the user says otherwise.
const DefaultStartTimeout = 2 * time.Minute

// Options describes a test run.
type Options struct {
	// Apps are completed for the user's runtime directory, and have their programs. There is at least one.
	Apps []runner.RunOptions
	// AppID is the app whose sidecar the command gets as its own.
	AppID string
	// Command is the test command, and Env has its variables.
	Command, Env []string
	// Real has the names of the resources that are not replaced or mocked, and the URLs of the servers that apps may invoke.
	Real []string
	// Mock has the names of the apps, HTTPEndpoints, bindings, models and MCPServers that are replaced by mocks.
	// Those that lead to a server are mocked in any case, unless they are in Real, recorded or replayed.
	Mock []string
	// Record is the directory that gets the responses of the models, MCPServers and HTTPEndpoints that are not in Mock or Real.
	// Replay is the directory from which they are served. At most one of them is set.
	Record, Replay string
	// responses are those that the mocks have before the apps start.
	responses []mocks.Answer
	// Keep keeps the directory of each environment. SkipTime moves the clock while a client waits for a workflow.
	Keep, SkipTime bool
	// FixedAppPorts keeps the ports that the apps name.
	FixedAppPorts bool
	StartTimeout  time.Duration
	// StartTime is the virtual time at which each environment starts. Zero means the real time.
	StartTime time.Time
	// Drive, if set, starts the command itself, as often as it needs to. sidecar is the gRPC address of the command's
	// sidecar. Such a run is sealed: it has only the replaced components, and the secret stores in Real.
	Drive func(ctx context.Context, sidecar string, launch Launch) error
	// BinaryStores has the names of empty binary stores that a sealed run has even if no resource declares them.
	BinaryStores []string
	// BeforeDrive, if set, gets the HTTP API of the command's sidecar.
	BeforeDrive func(sidecar sidecarapi.Client)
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

// ReadAnswers gives the mocks the answers in a file before the apps start, and adds their names to Mock.
func (o *Options) ReadAnswers(path string) error {
	responses, err := mocks.ReadAnswers(path)
	o.addResponses(responses)
	return err
}

func (o *Options) addResponses(responses []mocks.Answer) {
	o.responses, o.Mock = slices.Concat(o.responses, responses), slices.Clone(o.Mock)
	for _, a := range responses {
		o.Mock = append(o.Mock, a.Mock)
	}
}

// isMocked reports whether a mock replaces what has this name.
func (o *Options) isMocked(name string) bool { return slices.Contains(o.Mock, name) }

// canChangePort reports whether an environment may give an app another port than the one that it names. Only an app that
// the environment starts can learn its port from APP_PORT.
func (o *Options) canChangePort(app *runner.RunOptions) bool {
	return !o.FixedAppPorts && len(app.Command) > 0
}
