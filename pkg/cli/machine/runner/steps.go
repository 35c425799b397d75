package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Step is a command that prepares the apps of a run file on this machine, such as the installation of their packages.
// It has no sidecar.
type Step struct {
	Name string
	// Command is the command line, which is not empty. Dir is its working directory, and Env its environment.
	Command []string
	Dir     string
	Env     []string
	// Watch has the absolute paths of files. When one of them changes, the step runs again, and then the apps restart.
	Watch []string
}

// prefix marks the lines of the step's output.
func (s Step) prefix() string { return "== STEP - " + s.Name + " == " }

// Inherit puts the variables of the caller before those of the app and of its steps.
func (o *RunOptions) Inherit(env []string) {
	o.Env = slices.Concat(env, o.Env)
	o.Steps = slices.Clone(o.Steps)
	for i := range o.Steps {
		o.Steps[i].Env = slices.Concat(env, o.Steps[i].Env)
	}
}

// startSteps runs the steps of the first app in order, and then repeats each one when its files change, until stop is called.
// After an error, nothing is left to stop.
func (t *together) startSteps(apps []RunOptions) (stop func(), err error) {
	first := &apps[0]
	ctx, cancel := context.WithCancel(t.stopCtx)
	var following sync.WaitGroup
	stop = func() {
		cancel()
		following.Wait()
	}
	for _, step := range first.Steps {
		// The watcher starts first, so that it misses no change after the step has read its files.
		changes := make(chan string)
		stopWatching := t.watchStep(ctx, step, changes)
		files := &stepFiles{paths: step.Watch}
		if err := t.settleStep(ctx, step, first, files, io.Discard); err != nil {
			stopWatching()
			stop()
			return nil, fmt.Errorf("no app was started: %w", err)
		}
		following.Go(func() {
			defer stopWatching()
			t.repeatStep(ctx, step, apps, files, changes)
		})
	}
	return stop, nil
}

func (t *together) watchStep(ctx context.Context, step Step, changes chan<- string) (stop func()) {
	if len(step.Watch) == 0 {
		return func() {}
	}
	return watchChanges(ctx, step.Watch, ignoreRules{}, changes, func(err error) {
		t.console.Say(t.Report.Warning, "The step %s cannot watch its files, so it will not run again: %v", step.Name, err)
	})
}

// announceSteps tells other commands that an app waits for its steps, until withdraw is called. It may be called twice.
func (t *together) announceSteps(o *RunOptions) (withdraw func()) {
	if len(o.Steps) == 0 {
		return func() {}
	}
	wait := apps.Inactive{Prepares: true, WaitsSince: time.Now()}
	for _, step := range o.Steps {
		wait.WaitsFor = append(wait.WaitsFor, step.Name)
	}
	_, withdraw = t.announceAbsence(t.stopCtx, o, wait)
	return sync.OnceFunc(withdraw)
}

// repeatStep runs a step after each change, and then restarts the apps. If the step fails, they keep running.
func (t *together) repeatStep(ctx context.Context, step Step, apps []RunOptions, files *stepFiles, changes <-chan string) {
	withdrawFailure := func() {}
	defer func() { withdrawFailure() }()
	for {
		select {
		case <-ctx.Done():
			return
		case file := <-changes:
			if !files.needRun() {
				continue
			}
			t.console.Say(t.Report.Info, "%s has changed", file)
		}
		log := openAppLogs(apps)
		err := t.settleStep(ctx, step, &apps[0], files, log)
		if err == nil {
			err = restartOwnApps(apps[0].Layout)
		}
		withdrawPrevious := withdrawFailure
		withdrawFailure = func() {}
		if err != nil && ctx.Err() == nil {
			withdrawFailure = t.reportFailedStep(ctx, step, &apps[0], log, err)
		}
		withdrawPrevious()
		log.close()
	}
}

// settleStep runs a step until it fails, or has handled the changes that were made while it ran.
func (t *together) settleStep(ctx context.Context, step Step, o *RunOptions, files *stepFiles, log io.Writer) error {
	for {
		err := files.during(func() error { return t.runStep(ctx, step, o, log) })
		if err != nil || !files.isDue {
			return err
		}
	}
}

// restartOwnApps asks for a restart of each app that this process runs.
func restartOwnApps(l layout.Layout) error {
	running, err := instances.List(l.Instances())
	for _, i := range running {
		if i.Extended[instances.KeyCLIPID] == strconv.Itoa(os.Getpid()) {
			_, _ = process.AskForRestart(instances.RestartFile(l.Instances(), i.PID)) // fails for a sidecar without an app
		}
	}
	return err
}

// runStep runs a step until it exits or ctx ends, and leaves none of its processes. o has the registry and the grace period.
// log gets the output, as the terminal does.
func (t *together) runStep(ctx context.Context, step Step, o *RunOptions, log io.Writer) error {
	t.console.Say(t.Report.Info, "Running the step %s", step.Name)
	defer lockSteps(ctx, step.Dir)()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	supervisor, err := process.NewSupervisor(process.NewFootprint(o.Layout.Instances(), o.Grace, nil), t.session)
	if err != nil {
		return err
	}
	defer supervisor.Close()

	var output run // keeps the last lines
	out := &logs.Output{Console: t.console, Prefix: step.prefix(), Style: "90", Screen: t.Out, Log: io.Discard, Merged: log}
	out.OnLine = func(line string) { output.noteLine(&output.lastLines, line) }
	cmd := lookpath.Command(step.Dir, step.Env, step.Command[0], step.Command[1:]...)
	p, err := process.Launch(supervisor, process.AppPart, cmd, out, nil)
	if err != nil {
		return fmt.Errorf("the step %s cannot start: %w", step.Name, err)
	}
	select {
	case <-p.Done:
	case <-ctx.Done():
	}
	err = supervisor.End(t.forced)
	p.Drain()
	logs.CloseOutputs([]*logs.Output{out})

	if ctx.Err() != nil || err != nil {
		return errors.Join(context.Cause(ctx), err)
	}
	if code := process.ExitCode(p.State); code != 0 {
		return printable.KeepLines(fmt.Errorf("the step %s exited with code %d%s", step.Name, code, output.tail()))
	}
	return nil
}

// lockSteps waits until no other process runs a step in the directory. For example, test files that run in parallel must not
// install the same packages at once. A read-only directory needs no lock, because no step can change it.
func lockSteps(ctx context.Context, dir string) (unlock func()) {
	dir = filepath.Join(dir, layout.FolderName)
	_ = os.MkdirAll(dir, 0o755) // after a failure, the lock fails too
	release, err := filelock.AcquireContext(ctx, filepath.Join(dir, "steps.lock"))
	if err != nil {
		return func() {}
	}
	return func() { _ = release() } // the lock ends with the process at the latest
}
