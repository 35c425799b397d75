package workflowcheck

import (
	"context"
	"io"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// DefaultTurnTimeout limits each response of the worker, unless the user says otherwise.
const DefaultTurnTimeout = 10 * time.Second

// Launch starts the new code with more variables, among them DAPR_HTTP_PORT and DAPR_GRPC_PORT, whose servers listen on
// this machine. It does not wait for the code.
type Launch func(env []string, output io.Writer) (Command, error)

// Command is one start of the new code.
type Command struct {
	// Done is closed when the code has exited. ExitCode is valid after that.
	Done     <-chan struct{}
	ExitCode func() int
	// Kill removes all that the start has created. It is called once, also after an exit.
	Kill func() error
}

// Sealed is a check whose code gets a sidecar with empty local stores.
type Sealed struct {
	*cmdutil.Factory
	// World has the Command, StartTimeout, Real, Signals, Info and Warn of the sidecar's environment.
	World testworld.Options
	// Launch, unless it is nil, replaces the command.
	Launch Launch
	// Resources has the directories with the components that the code expects. None means the default one.
	Resources   []string
	TurnTimeout time.Duration
	Strict      bool
}

// Check replays the instances of a source.
func (s Sealed) Check(ctx context.Context, source Source) (report Report, err error) {
	o := &s.World
	app, err := s.sidecar(ctx, source.AppID)
	if err != nil {
		return report, err
	}
	o.Apps = []runner.RunOptions{app}
	o.AppID = app.AppID
	o.Env = s.Env
	o.BinaryStores = source.Files.Stores
	var api sidecarapi.Client
	o.BeforeDrive = func(sidecar sidecarapi.Client) { api = sidecar }
	o.Drive = func(ctx context.Context, sidecar string, command testworld.Launch) (err error) {
		launch := s.Launch
		if launch == nil {
			launch = onThisMachine(command)
		}
		report, err = Run(ctx, source, sidecar, launch, Options{
			StartTimeout: o.StartTimeout, TurnTimeout: s.TurnTimeout, Strict: s.Strict, SidecarAPI: api, RealSecrets: o.Real,
			Progress: func(process, done, of int) { o.Info("Checked %d of %d instance(s) in process %d", done, of, process) },
		})
		return err
	}
	result, err := testworld.Run(ctx, o)
	if result.Interrupted {
		err = &cmdutil.ExitError{Code: result.Code, Err: err}
	}
	return report, err
}

func onThisMachine(launch testworld.Launch) Launch {
	return func(env []string, output io.Writer) (Command, error) {
		p, kill, err := launch(env, output)
		if err != nil {
			return Command{}, err
		}
		return Command{Done: p.Done, ExitCode: func() int { return process.ExitCode(p.State) }, Kill: kill}, nil
	}
}

// sidecar describes the sidecar of the new code.
func (s Sealed) sidecar(ctx context.Context, appID string) (app runner.RunOptions, err error) {
	app = runner.RunOptions{AppID: appID, ResourcesPaths: s.Resources, Env: s.Env}
	if app.Layout, err = s.Layout(); err != nil {
		return app, err
	}
	executable, err := s.Executable()
	if err != nil {
		return app, err
	}
	if app.Daprd, err = s.Daprd(ctx, app.Layout, s.World.Info); err != nil {
		return app, err
	}
	err = app.Complete()
	app.Watchdog = []string{executable, cmdutil.WatchdogCommand}
	app.Config = "" // the default Configuration may name middleware, which is left out
	return app, err
}
