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

	"golang.org/x/sync/errgroup"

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
	// Mock has the names of the apps, HTTPEndpoints and bindings that are replaced by mocks.
	Mock []string
	// Keep keeps the folder of the world. SkipTime moves the clock while a client waits for a workflow.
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

	session, err := process.NewSession(o.Apps[0].Watchdog, o.Env)
	if err != nil {
		return result, err
	}
	r := &testRun{o: o, first: true, others: &environments{
		o: o, session: session, slots: make(chan struct{}, o.MaxEnvironments), leases: make(map[*lease]bool),
		live: func(r *testRun) (Result, error) { return r.live(asked, forced) },
	}}
	if o.Up != nil {
		r.lease = newLease(o.Owner, o.Up)
	}
	result, err = r.live(asked, forced)
	return result, errors.Join(err, session.Close())
}

// testRun is one environment. Its world, control and group are nil until they have started.
type testRun struct {
	*world
	o *Options
	// first tells that the others end with this environment.
	first  bool
	others *environments
	// lease is nil if the environment has a command.
	lease   *lease
	control *apiServer
	group   *runner.Group
	// ready tells that all apps have started.
	ready bool
	// leftovers ends the processes that the command has left.
	leftovers errgroup.Group
}

// live starts the environment, lets the tests use it, and ends it. The result counts also with an error.
func (r *testRun) live(asked, forced context.Context) (result Result, err error) {
	var unused []Section
	defer func() {
		if r.lease != nil {
			r.lease.report, r.lease.err = slices.Concat(result.Report, unused), err
			close(r.lease.ended)
		}
		if r.control != nil { // last, because a test may wait for the answer to its DELETE /environment
			r.control.close()
		}
	}()
	if r.world, err = create(r.o, r.others.session); err != nil {
		return result, err
	}
	if r.o.Keep {
		result.Kept = r.folder
	}
	result.Code, err = r.run(asked, forced)
	failed := result.Code != 0 || err != nil
	if errors.Is(err, errReturned) {
		failed, err = r.lease.wantsReport, nil
	}
	var others []Section
	if r.first {
		var othersErr error
		others, othersErr = r.others.close(failed)
		failed, err = failed || othersErr != nil, errors.Join(err, othersErr)
	}
	var signal interruption
	if result.Interrupted = errors.As(context.Cause(asked), &signal); result.Interrupted {
		result.Code, failed, err = signal.code(), false, nil
	}
	if r.group != nil {
		var dead, crashed []Section
		tested := r.ready && !result.Interrupted // else the error of the start has named the app
		if r.ready {
			r.describeKept(forced, r.o.Apps, r.o.Warn)
		}
		if tested {
			unused = r.reportUnusedFaults(asked, r.o.Warn)
		}
		if failed || tested && len(r.group.Crashes()) > 0 {
			dead = r.deadLetters(asked, r.o.Apps)
		}
		r.group.Stop(forced) // which makes the sidecars send their last spans
		if tested {
			var crash error
			crashed, crash = crashes(r.group)
			failed, err = failed || crash != nil, errors.Join(err, crash)
		}
		if failed {
			result.Report = slices.Concat(logLines(r.group.Members()), crashed, r.failedTraces(asked), dead, r.control.overlap.hint(), others)
		}
	}
	return result, errors.Join(err, r.leftovers.Wait(), r.close(forced))
}

func (r *testRun) run(asked, forced context.Context) (code int, err error) {
	ctx, cancel := context.WithCancelCause(asked)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel(nil)
	if err := r.launchService(r.o.Apps[0].Daprd, r.o.Env); err != nil {
		return 0, err
	}
	background.Go(func() {
		select {
		case <-r.service.Done: // with the faults and a part of the data, so a new one would mislead the tests
			cancel(r.serviceEnded())
		case <-ctx.Done():
		}
	})
	clock := testclock.New(r.api)
	if r.lease != nil {
		background.Go(func() {
			r.lease.await(ctx)
			cancel(errReturned)
		})
	}
	if r.first {
		r.sweep(r.o.Warn)
	}
	if err := r.start(ctx, clock); err != nil {
		return 0, err
	}
	r.ready = true
	r.describeKept(ctx, r.o.Apps, r.o.Warn)
	if r.o.SkipTime {
		background.Go(func() { clock.SkipTime(ctx, func(err error) { r.o.Warn("%v", err) }) })
	}
	if r.o.Drive != nil {
		return 0, r.drive(ctx)
	}
	if r.lease != nil {
		return 0, r.lend(ctx)
	}
	return r.runCommand(ctx, forced)
}

// start starts the apps, and waits until they are ready.
func (r *testRun) start(ctx context.Context, clock *testclock.Clock) error {
	ctx, cancel := context.WithTimeoutCause(ctx, r.o.StartTimeout, fmt.Errorf("not ready after %s (--start-timeout)", r.o.StartTimeout))
	defer cancel()
	apps := slices.Clone(r.o.Apps)
	found, err := loadResources(ctx, apps, r.o.Real, r.o.Warn)
	if err != nil {
		return err
	}
	if r.o.Drive != nil {
		if err := found.seal(r.o.Real); err != nil {
			return err
		}
	}
	warnings, err := r.isolate(apps, found, r.o, clock.Now)
	if err != nil {
		return err
	}
	r.o.Info("%s", found.summary())
	if r.first { // the others have the same
		for _, text := range warnings {
			r.o.Warn("%s", text)
		}
	}
	if err := r.connect(apps, found); err != nil {
		return err
	}
	if r.control, err = r.startAPI(clock, found); err != nil {
		return err
	}
	for i := range apps {
		apps[i].Env = append(apps[i].Env, r.control.variables()...)
	}
	// The programs of the sidecars and of the local service load at the same time.
	release, err := r.api.HoldSidecars()
	if err != nil {
		return err
	}
	if r.group, err = runner.StartGroup(ctx, apps, r.o.Warn); err == nil {
		err = r.openService(ctx)
	}
	if err := errors.Join(err, release()); err != nil {
		return err
	}
	if err = r.group.Await(ctx); errors.Is(err, runner.ErrNotListening) && !r.o.FixedAppPorts {
		return fmt.Errorf("%w. %s", err, portAdvice)
	}
	return err
}

// commandEnv returns the environment of the command's own app, and the addresses of all sidecars.
func (r *testRun) commandEnv() (env []string) {
	var addresses []string
	names := variableNames(r.o.Apps, r.o.Warn)
	for _, m := range r.group.Members() {
		if m.AppID == r.o.AppID {
			env = m.Env
		}
		addresses = append(addresses,
			httpPrefix+names[m.AppID]+"=http://"+loopback(m.HTTPPort), grpcPrefix+names[m.AppID]+"="+loopback(m.GRPCPort))
	}
	return append(env, addresses...)
}

// variableNames returns the end of the variables' names for each app id. No two are equal.
func variableNames(apps []runner.RunOptions, warn func(format string, args ...any)) map[string]string {
	names, owners := make(map[string]string), make(map[string]string)
	for _, app := range slices.Backward(apps) {
		owners[plainName(app.AppID)] = app.AppID
	}
	for _, app := range apps {
		plain := plainName(app.AppID)
		name := plain
		for n := 2; owners[name] != "" && owners[name] != app.AppID; n++ {
			name = plain + "_" + strconv.Itoa(n)
		}
		if name != plain {
			warn("%s is the sidecar of %s, so that of %s is %s", httpPrefix+plain, owners[plain], app.AppID, httpPrefix+name)
		}
		names[app.AppID], owners[name] = name, app.AppID
	}
	return names
}

// plainName returns a name in capitals, with _ for all other characters than letters and digits.
func plainName(name string) string {
	return strings.Map(func(c rune) rune {
		if c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' {
			return c
		}
		return '_'
	}, strings.ToUpper(name))
}

// runCommand runs the command until it ends or ctx does.
func (r *testRun) runCommand(ctx, forced context.Context) (code int, err error) {
	supervisor, err := process.NewSupervisor(process.NewFootprint(r.layout.Instances(), 0, nil), r.session)
	if err != nil {
		return 0, err
	}
	cmd := exec.Command(r.o.Command[0], r.o.Command[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = r.commandEnv(), r.o.Out, r.o.Err
	if r.o.In != nil {
		cmd.Stdin = r.o.In
	}
	p, err := process.Start(supervisor, process.AppPart, cmd)
	if err != nil {
		return 0, errors.Join(fmt.Errorf("start the command: %w", err), supervisor.Close())
	}
	end := func() error { return errors.Join(supervisor.End(forced), supervisor.Close()) }
	for {
		select {
		case err := <-r.group.Failed:
			r.o.Warn("%v", err)
		case <-ctx.Done():
			err := end() // before the apps, which the command may need for its own end
			p.Drain()
			return 1, errors.Join(context.Cause(ctx), err)
		case <-p.Done:
			r.leftovers.Go(end)
			return process.ExitCode(p.State), context.Cause(ctx)
		}
	}
}

// namespaceOf returns the namespace of an app's sidecar, or "".
func namespaceOf(app *runner.RunOptions) string {
	return process.Lookup(slices.Concat(app.Env, app.Isolation.Env), "NAMESPACE")
}
