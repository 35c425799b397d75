package testworld

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
	"github.com/hyperdapr/dapr/pkg/cli/testclock"
)

// DefaultStartTimeout is how long the apps may take to get ready, unless the user says otherwise.
const DefaultStartTimeout = 2 * time.Minute

// Options describes a test run.
type Options struct {
	// Apps are completed for the user's runtime folder, and have their programs. There is at least one.
	Apps []runner.RunOptions
	// AppID is the app whose sidecar the command gets as its own.
	AppID string
	// Command is the test, and Env its environment.
	Command, Env []string
	// Real has the names of the components that are not replaced.
	Real []string
	// Keep keeps the folder of the world. SkipTime moves the clock while a client waits for a workflow.
	Keep, SkipTime bool
	// FixedAppPorts keeps the ports that the apps name.
	FixedAppPorts bool
	StartTimeout  time.Duration

	// In is the standard input of the command, or nil. InTerminal tells that it is a terminal.
	In         *os.File
	InTerminal bool
	// Out and Err get the output of the command.
	Out, Err io.Writer
	// Signals delivers requests to end. The first ends the run, the second ends it without grace.
	Signals <-chan os.Signal
	// Info and Warn print status lines. Several goroutines call Warn.
	Info, Warn func(format string, args ...any)
}

// Result tells how a test run has ended.
type Result struct {
	// Code is the exit code of the command, or 128 plus the number of the signal that has ended the run.
	Code int
	// Interrupted tells that a signal has ended the run.
	Interrupted bool
	// Report is what the apps have left after a failure.
	Report []Section
	// Kept is the folder that contains the kept runtime folder, or "".
	Kept string
}

// interruption is the cause of a context that a signal has ended.
type interruption struct{ signal os.Signal }

func (interruption) Error() string { return "interrupted" }

func (i interruption) code() int {
	if number, ok := i.signal.(syscall.Signal); ok {
		return 128 + int(number)
	}
	return 128 + int(syscall.SIGINT)
}

// Run starts a world with the apps, runs the command, and ends everything. The result counts also with an error.
func Run(ctx context.Context, o *Options) (result Result, err error) {
	forced, force := context.WithCancel(ctx)
	defer force()
	asked, ask := context.WithCancelCause(forced)
	defer ask(nil)
	go func() {
		defer force()
		for range 2 {
			select {
			case signal := <-o.Signals:
				ask(interruption{signal})
			case <-forced.Done():
			}
		}
	}()

	w, err := create(o)
	if err != nil {
		return result, err
	}
	if o.Keep {
		result.Kept = w.folder
	}
	r := &testRun{world: w, o: o}
	result.Code, err = r.run(asked, forced)
	var signal interruption
	if result.Interrupted = errors.As(context.Cause(asked), &signal); result.Interrupted {
		result.Code, err = signal.code(), nil
	}
	if r.group != nil {
		failed := !result.Interrupted && (result.Code != 0 || err != nil)
		var dead []Section
		if failed {
			dead = w.deadLetters(asked, o.Env) // only a sidecar can read them
		}
		r.group.Stop(forced) // which makes the sidecars send their last spans
		if failed {
			result.Report = slices.Concat(lastLines(r.group.Members()), w.failedTraces(asked), dead)
		}
	}
	if r.control != nil {
		r.control.close()
	}
	return result, errors.Join(err, w.close(forced))
}

// testRun has what Run must end. Its fields are nil until they have started.
type testRun struct {
	*world
	o       *Options
	control *control
	group   *runner.Group
}

func (r *testRun) run(asked, forced context.Context) (code int, err error) {
	clock := testclock.New(r.api)
	if r.control, err = startControl(r.api, clock); err != nil {
		return 0, err
	}
	if err := r.start(asked); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancel(asked)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	if r.o.SkipTime {
		background.Go(func() { clock.SkipTime(ctx, func(err error) { r.o.Warn("%v", err) }) })
	}
	return r.runCommand(asked, forced)
}

// start starts the local service and the apps, and waits until they are ready.
func (r *testRun) start(asked context.Context) error {
	ctx, cancel := context.WithCancelCause(asked) // it lasts, because it keeps the service in use
	timer := time.AfterFunc(r.o.StartTimeout, func() { cancel(fmt.Errorf("not ready after %s (--start-timeout)", r.o.StartTimeout)) })
	defer timer.Stop()
	if err := r.startService(ctx, r.o.Apps[0].Daprd, r.o.Env); err != nil {
		return err
	}
	isolation, err := r.isolation(ctx)
	if err != nil {
		return err
	}
	apps, cs := slices.Clone(r.o.Apps), newComponents(r.world, r.o)
	for i := range apps {
		app := &apps[i]
		if err := errors.Join(r.move(app, r.o.FixedAppPorts), cs.write(ctx, app)); err != nil {
			return err
		}
		app.Isolation, app.Env = isolation, append(app.Env, r.control.env()...)
	}
	if err := cs.finish(); err != nil {
		return err
	}
	r.o.Info("%s", cs.summary())
	if r.group, err = runner.StartGroup(ctx, apps, r.o.Warn); err != nil {
		return err
	}
	if err = r.group.Await(ctx); errors.Is(err, runner.ErrNotListening) && !r.o.FixedAppPorts {
		return fmt.Errorf("%w; if its port is always that of the run file, use --fixed-app-ports", err)
	}
	return err
}

// commandEnv returns the environment of the command's own app, and the addresses of all sidecars.
func (r *testRun) commandEnv() (env []string) {
	var addresses []string
	for _, m := range r.group.Members() {
		if m.AppID == r.o.AppID {
			env = m.Env
		}
		name := variableName(m.AppID)
		addresses = append(addresses,
			envPrefix+"HTTP_"+name+"=http://127.0.0.1:"+strconv.Itoa(m.HTTPPort), envPrefix+"GRPC_"+name+"=127.0.0.1:"+strconv.Itoa(m.GRPCPort))
	}
	return append(env, addresses...)
}

// variableName returns an app id as a part of the name of a variable.
func variableName(appID string) string {
	return strings.Map(func(c rune) rune {
		if c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' {
			return c
		}
		return '_'
	}, strings.ToUpper(appID))
}

// runCommand runs the command, and ends all processes that it has started.
func (r *testRun) runCommand(asked, forced context.Context) (code int, err error) {
	supervisor, err := process.NewSupervisor(process.NewFootprint(r.layout.Instances(), 0, nil), r.session)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, supervisor.Close()) }()
	cmd := exec.Command(r.o.Command[0], r.o.Command[1:]...)
	cmd.Env = r.commandEnv()
	if r.o.In != nil && !r.o.InTerminal { // the system would stop a process of another group that reads the terminal
		cmd.Stdin = r.o.In
	}
	p, err := process.Launch(supervisor, process.AppPart, cmd, r.o.Out, r.o.Err)
	if err != nil {
		return 0, fmt.Errorf("start the command: %w", err)
	}
	for !p.Ended() && asked.Err() == nil {
		select {
		case <-p.Done:
		case <-asked.Done():
		case err := <-r.group.Failed:
			r.o.Warn("%v", err)
		}
	}
	err = supervisor.End(forced)
	if p.Drain(); !p.Ended() {
		return 1, err
	}
	return process.ExitCode(p.State), err
}

// namespaceOf returns the namespace of a sidecar with this environment, or "".
func namespaceOf(env []string) string { return process.Lookup(env, "NAMESPACE") }
