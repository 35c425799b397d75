package testworld

import (
	"context"
	"errors"
	"os"
	"sync"
	"syscall"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/recording"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Result tells how a test run has ended.
type Result struct {
	// Code is the exit code of the command, or 128 plus the number of the signal that has ended the run.
	Code int
	// Interrupted tells that a signal has ended the run.
	Interrupted bool
	// Report is what the apps have left after a failure.
	Report []Section
	// Kept is the directory that contains the kept runtime directory, or "".
	Kept string
}

// run is what the environments of one call of Run share. It also tracks the further environments.
type run struct {
	opts    *Options
	session *process.Session
	// recording is nil unless the run records or replays.
	recording *recording.Folder
	// execute calls environment.execute with the contexts of the run, because a further environment outlives the request
	// that starts it.
	execute func(*environment) (Result, error)

	// slots has a value for each further environment that runs.
	slots   chan struct{}
	running sync.WaitGroup

	mu sync.Mutex
	// ending tells that no further environment may start.
	ending bool
	// started counts the further environments, to number those without a name.
	started int
	// owners has those of the further environments that run.
	owners map[*owner]bool
	// reports and errs collect the results of the further environments that have ended.
	reports        [][]Section
	droppedReports int
	errs           []error
}

// Run starts an environment with the apps, runs the command, and ends everything. The result is valid also with an error.
func Run(ctx context.Context, o *Options) (Result, error) {
	forced, force := context.WithCancel(ctx)
	defer force()
	ctx, interrupt := context.WithCancelCause(forced)
	defer interrupt(nil)
	go func() {
		defer force() // The loop ends with the second signal.
		for range 2 {
			select {
			case signal := <-o.Signals:
				interrupt(interruption{signal})
			case <-forced.Done():
			}
		}
	}()

	directory, err := openRecording(o)
	if err != nil {
		return Result{}, printable.KeepLines(err)
	}
	session, err := process.NewSession(o.Apps[0].Watchdog, o.Env)
	if err != nil {
		return Result{}, err
	}
	r := &run{
		opts:      o,
		session:   session,
		recording: directory,
		execute:   func(e *environment) (Result, error) { return e.execute(ctx, forced) },
		slots:     make(chan struct{}, o.MaxEnvironments),
		owners:    make(map[*owner]bool),
	}
	first := newEnvironment(r, o)
	first.isFirst = true
	if o.Up != nil {
		first.owner = newOwner(o.Owner, o.Up)
	}
	result, err := r.execute(first)
	closeErr := session.Close()
	return result, errors.Join(err, closeErr)
}

// interruption is the cause of a context that a signal has ended.
type interruption struct{ signal os.Signal }

func (interruption) Error() string { return "interrupted" }

// exitCode follows the convention of shells.
func (i interruption) exitCode() int {
	if number, ok := i.signal.(syscall.Signal); ok {
		return 128 + int(number)
	}
	return 128 + int(syscall.SIGINT)
}
