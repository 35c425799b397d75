package testworld

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/recording"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// environment is one isolated copy of the apps. Its parts are nil until they have started.
type environment struct {
	run *run
	// opts are the run's options. A further environment has a copy with its own mocks and output.
	opts *Options
	// isFirst tells that the run has started this environment itself, and ends with it.
	isFirst bool
	// owner is nil if the environment runs the command.
	owner *owner
	loan  loan
	// name is the one that a test has given to a further environment, or is empty.
	name string

	// directory is the temporary directory. It contains the runtime directory, which layout describes.
	directory string
	layout    layout.Layout
	unlockDir func() error
	// footprint marks the processes of the environment, so that they can be found after this process is killed.
	footprint  process.Footprint
	supervisor *process.Supervisor
	// testMode puts the sidecars and the local service into their mode for tests, and reaches them there.
	testMode *testapi.World
	// closers has the reservations of ports, the mocks and the watch for invoked URLs.
	closers []io.Closer

	// service and serviceCmd are the process of the local service.
	service    *process.Process
	serviceCmd *exec.Cmd
	// broker is the host:port of the local service's broker.
	broker, brokerKey string
	// servers has the kind of each other server of the local service, by port.
	servers map[int]string

	mocks *mocks.Set
	// tape is nil unless the run records or replays.
	tape *recording.Session

	api    *apiServer
	apps   *runner.Group
	resets resets
	// testBegan is the real time at which the report begins, or nil.
	testBegan atomic.Pointer[time.Time]
	// launched is closed when apps is set.
	launched chan struct{}
	// ready tells that all apps have become ready.
	ready bool
	// commandCleanup ends the processes that the command has left.
	commandCleanup errgroup.Group

	// ended is closed when nothing but the test API is left. From then on, finalReport and finalErr are valid.
	ended       chan struct{}
	finalReport []Section
	finalErr    error
}

func newEnvironment(r *run, o *Options) *environment {
	return &environment{run: r, opts: o, servers: make(map[int]string), launched: make(chan struct{}), ended: make(chan struct{})}
}

// outcome collects the result of an environment while it ends.
type outcome struct {
	Result
	err error
	// needsReport tells that something has failed, or that the owner has asked for the report.
	needsReport bool
	// furtherReport is the report of the further environments. Only the first environment has it.
	furtherReport []Section
	// forOwner has what the run prints as status lines, such as the unused faults. An owner may not see those.
	forOwner []Section
}

// addError records an error, which may be nil.
func (o *outcome) addError(err error) {
	if err != nil {
		o.needsReport = true
	}
	o.err = errors.Join(o.err, err)
}

// execute starts the environment, lets the tests use it, and ends it. The result is valid also with an error.
func (e *environment) execute(ctx, forced context.Context) (Result, error) {
	var out outcome
	defer e.announceEnd(&out)

	if err := e.createDir(); err != nil {
		closeErr := e.close(context.Background())
		out.err = errors.Join(err, closeErr)
		return out.Result, out.err
	}
	if e.opts.Keep {
		out.Kept = e.directory
	}

	out.Code, out.err = e.startAndTest(ctx, forced)
	out.needsReport = out.Code != 0 || out.err != nil
	if errors.Is(out.err, errGivenBack) {
		out.needsReport = e.owner.wantsReport
		out.err = nil
	}
	if e.isFirst {
		report, err := e.run.endFurtherEnvironments(out.needsReport)
		out.furtherReport = report
		out.addError(err)
	}
	// Whatever has failed after a signal is probably its consequence.
	if signal, ok := errors.AsType[interruption](context.Cause(ctx)); ok {
		out.Interrupted = true
		out.Code = signal.exitCode()
		out.needsReport = false
		out.err = nil
	}

	if e.apps != nil {
		e.stopAppsAndReport(ctx, forced, &out)
	}
	e.finishRecording(&out)
	cleanupErr := e.commandCleanup.Wait()
	closeErr := e.close(forced)
	out.err = errors.Join(out.err, cleanupErr, closeErr)
	return out.Result, out.err
}

// createDir makes the temporary directory. Unless it is kept, the watchdog removes it if this process is killed. Call close,
// also after an error.
func (e *environment) createDir() (err error) {
	e.directory, err = makeTemporaryDir()
	if err != nil {
		return fmt.Errorf("create the directory of the test run: %w", err)
	}
	e.layout = layout.Layout{Root: filepath.Join(e.directory, layout.FolderName)}
	e.footprint = e.newFootprint()
	if !e.opts.Keep {
		e.footprint.Temporary = e.directory
	}
	e.supervisor, err = process.NewSupervisor(e.footprint, e.run.session)
	if err != nil {
		return err
	}
	if err := e.lockDir(); err != nil {
		return err
	}
	if err := install.Borrow(e.layout, e.opts.Apps[0].Layout); err != nil {
		return err
	}
	e.testMode, err = testapi.Create(filepath.Join(e.directory, testclock.ControlDir))
	return err
}

func makeTemporaryDir() (string, error) {
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, testclock.RunPrefix)
}

// startAndTest starts the local service and the apps, and returns when the tests are over. The apps still run then.
func (e *environment) startAndTest(ctx, forced context.Context) (code int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel(nil)

	clock, err := e.startClock()
	if err != nil {
		return 0, err
	}
	if err := e.launchService(); err != nil {
		return 0, err
	}
	// The local service takes the faults and a part of the data with it, so a restart would mislead the tests.
	background.Go(func() {
		select {
		case <-e.service.Done:
			cancel(e.serviceExitError())
		case <-ctx.Done():
		}
	})
	if e.owner != nil {
		background.Go(func() {
			e.owner.waitUntilDone(ctx)
			cancel(errGivenBack)
		})
	}
	if e.isFirst {
		e.removeAbandoned()
	}

	if err := e.startApps(ctx, clock); err != nil {
		return 0, err
	}
	e.ready = true
	e.describeKeptApps(ctx)
	if e.opts.SkipTime {
		warn := func(err error) { e.opts.Warn("%v", err) }
		background.Go(func() { clock.SkipTime(ctx, warn) })
	}

	switch {
	case e.opts.Drive != nil:
		return 0, e.driveCommand(ctx)
	case e.owner != nil:
		return 0, e.serveOwner(ctx)
	default:
		return e.runCommand(ctx, forced)
	}
}

// startClock sets the start of the virtual time. No process of the environment may run yet.
func (e *environment) startClock() (*testclock.Clock, error) {
	if e.opts.StartTime.IsZero() {
		return testclock.New(e.testMode), nil
	}
	return testclock.NewAt(e.testMode, e.opts.StartTime)
}

// stopAppsAndReport stops the apps. It adds their crashes to the outcome, and the report if one is needed.
func (e *environment) stopAppsAndReport(ctx, forced context.Context, out *outcome) {
	// Crashes count only if the tests have run. After a failed start, the error already names the app.
	tested := e.ready && !out.Interrupted
	isReported := e.loan.is(loanReported)

	// These steps ask the sidecars, which must still run.
	if e.ready {
		e.describeKeptApps(forced)
	}
	if tested {
		out.forOwner = e.reportUnusedFaults(ctx, e.opts.Warn)
	}
	if tested && !out.needsReport {
		out.needsReport = len(e.apps.Crashes()) > 0
	}
	var deadLetters []Section
	if out.needsReport {
		deadLetters = e.deadLetters(ctx)
	}

	e.apps.Stop(forced)

	// The logs and the traces are complete only after the stop, at which the sidecars send their last spans.
	var crashLines []Section
	if tested {
		var err error
		crashLines, err = crashes(e.apps)
		out.addError(err)
	}
	if out.needsReport && isReported && out.err == nil {
		out.Report = out.furtherReport
	} else if out.needsReport {
		logs := logLines(e.apps.Members())
		traces := e.failedTraces(ctx)
		out.Report = slices.Concat(logs, crashLines, traces, deadLetters, e.resets.report(), e.api.overlap.hint(), out.furtherReport)
	}
}

// close ends the local service, and removes the directory unless it is kept.
func (e *environment) close(ctx context.Context) error {
	var errs []error
	if e.testMode != nil {
		e.testMode.Close()
	}
	if e.service != nil {
		errs = append(errs, e.stopService(ctx))
	}
	for _, c := range e.closers {
		errs = append(errs, c.Close())
	}
	// The lock goes before the directory, because Windows cannot remove an open file.
	if e.unlockDir != nil {
		errs = append(errs, e.unlockDir())
	}
	if !e.opts.Keep {
		errs = append(errs, os.RemoveAll(e.directory))
	}
	if e.supervisor != nil {
		errs = append(errs, e.supervisor.Close())
	}
	return errors.Join(errs...)
}

// announceEnd passes the outcome to the requests that wait for it. The test API stops only after that, because it must
// still send the response to DELETE /environment.
func (e *environment) announceEnd(out *outcome) {
	e.finalReport = slices.Concat(out.Report, out.forOwner)
	e.finalErr = out.err
	close(e.ended)
	if e.api != nil {
		e.api.close()
	}
}
