package testworld

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
)

// runCommand runs the command until it ends or ctx does.
func (e *environment) runCommand(ctx, forced context.Context) (code int, err error) {
	supervisor, err := process.NewSupervisor(e.newFootprint(), e.run.session)
	if err != nil {
		return 0, err
	}
	env := e.commandEnv()
	if e.tape == nil { // A recording belongs to the name of its environment.
		e.loan.offer(changedVariables(e.opts.Env, env))
	}
	cmd := lookpath.Command("", env, e.opts.Command[0], e.opts.Command[1:]...)
	cmd.Stdout = e.opts.Out
	cmd.Stderr = e.opts.Err
	if e.opts.In != nil {
		cmd.Stdin = e.opts.In
	}
	p, err := process.Start(supervisor, process.AppPart, cmd)
	if err != nil {
		closeErr := supervisor.Close()
		return 0, errors.Join(fmt.Errorf("start the command: %w", err), closeErr)
	}
	for {
		select {
		case err := <-e.apps.Failed:
			e.opts.Warn("%v", err)
		case <-ctx.Done():
			// The command ends before the apps do, because it may need them for its own clean-up.
			err := endProcesses(forced, supervisor)
			p.Drain()
			return 1, errors.Join(context.Cause(ctx), err)
		case <-p.Done:
			e.commandCleanup.Go(func() error { return endProcesses(forced, supervisor) })
			return process.ExitCode(p.State), context.Cause(ctx)
		}
	}
}

// Launch starts the command of a sealed run with more variables. It gets a free APP_PORT, which its sidecar does not
// call. Call kill, also if the command has ended: it ends all processes that the command has started.
type Launch func(env []string, output io.Writer) (p *process.Process, kill func() error, err error)

// driveCommand calls Options.Drive, which starts the command as often as it needs to.
func (e *environment) driveCommand(ctx context.Context) error {
	port, err := e.reservePort()
	if err != nil {
		return err
	}
	members := e.apps.Members()
	i := slices.IndexFunc(members, func(m runner.Member) bool { return m.AppID == e.opts.AppID })
	app := members[i]
	portEnv := (&runner.RunOptions{AppPort: port}).PortEnv()

	launch := func(env []string, output io.Writer) (*process.Process, func() error, error) {
		supervisor, err := process.NewSupervisor(e.newFootprint(), e.run.session)
		if err != nil {
			return nil, nil, err
		}
		cmd := lookpath.Command("", slices.Concat(app.Env, portEnv, env), e.opts.Command[0], e.opts.Command[1:]...)
		p, err := process.Launch(supervisor, process.AppPart, cmd, output, nil)
		if err != nil {
			closeErr := supervisor.Close()
			return nil, nil, errors.Join(fmt.Errorf("start the command: %w", err), closeErr)
		}
		kill := func() error {
			defer p.Drain()
			return killProcesses(ctx, supervisor)
		}
		return p, kill, nil
	}
	if e.opts.BeforeDrive != nil {
		api := sidecarapi.At(loopback(app.HTTPPort))
		api.Token = environ.Get(app.Env, "DAPR_API_TOKEN")
		e.opts.BeforeDrive(api)
	}
	return e.opts.Drive(ctx, loopback(app.GRPCPort), launch)
}

// newFootprint returns a new marker for a group of processes that end together.
func (e *environment) newFootprint() process.Footprint {
	return process.NewFootprint(e.layout.Instances(), 0, nil)
}

// endProcesses ends the processes of a supervisor, and closes it. They get no more grace once ctx has ended.
func endProcesses(ctx context.Context, supervisor *process.Supervisor) error {
	endErr := supervisor.End(ctx)
	closeErr := supervisor.Close()
	return errors.Join(endErr, closeErr)
}

// killProcesses is endProcesses without any grace.
func killProcesses(ctx context.Context, supervisor *process.Supervisor) error {
	noGrace, cancel := context.WithCancel(ctx)
	cancel()
	return endProcesses(noGrace, supervisor)
}
