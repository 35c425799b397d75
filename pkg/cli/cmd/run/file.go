package run

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/runner"
)

// readRunFile reads the run file and prints its warnings, which may also explain a mistake.
func (opts *runOptions) readRunFile(check func(*runfile.App) error) (*runfile.File, error) {
	file, err := opts.RunFile(opts.runFile).Read(check)
	if file != nil {
		for _, w := range file.Warnings {
			opts.Status.Warning("%s", w)
		}
	}
	return file, err
}

// fileRun runs the apps of a run file on this machine.
func fileRun(ctx context.Context, opts *runOptions) error {
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	file, err := opts.readRunFile(func(app *runfile.App) error {
		app.Layout = l
		return app.Complete()
	})
	if err != nil {
		return err
	}
	if err := opts.prepare(ctx); err != nil {
		return err
	}
	f := runner.RunFile{Path: file.Path, Name: file.Name}
	for _, app := range file.Apps {
		o := app.RunOptions
		o.Watchdog, o.Daprd, o.LogAsJSON = opts.run.Watchdog, opts.run.Daprd, opts.LogAsJSON
		o.NoLocalRedis = opts.run.NoLocalRedis
		o.Env = slices.Concat(opts.Env, o.Env)
		if app.RuntimePath != "" {
			other := layout.Layout{Root: filepath.Join(app.RuntimePath, layout.FolderName)}
			if o.Daprd, err = opts.sidecar(ctx, other); err != nil {
				return err
			}
		}
		f.Apps = append(f.Apps, o)
	}
	return exit(runner.RunTogether(context.WithoutCancel(ctx), f, opts.streams()))
}
