package run

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/digest"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// readRunFile reads the run file and prints its warnings, which may also explain an error. The result has only the
// apps selected to run.
func (opts *runOptions) readRunFile(check func(*runfile.App) error) (*runfile.File, error) {
	file, err := opts.RunFile(opts.runFile).Read(check)
	if file != nil {
		for _, w := range file.Warnings {
			opts.Status.Warning("%s", w)
		}
	}
	if err != nil {
		return file, err
	}
	var ids []string
	distinct, _ := file.WithoutReplicas()
	for _, app := range distinct {
		ids = append(ids, app.AppID)
	}
	for _, id := range opts.only {
		if slices.Contains(ids, id) {
			continue
		}
		if near := nearest.Name(id, ids); near != "" {
			return nil, cmdutil.FlagErrorf("the run file has no app %q; did you mean %s?", id, near)
		}
		return nil, cmdutil.FlagErrorf("the run file has no app %q; it has %s", id, strings.Join(ids, ", "))
	}
	file.Apps = slices.DeleteFunc(file.Apps, func(app runfile.App) bool { return !opts.runs(app.AppID) })
	return file, opts.applyFlags(file.Apps)
}

// runs reports whether an app of the run file is selected to run.
func (opts *runOptions) runs(appID string) bool {
	return len(opts.only) == 0 || slices.Contains(opts.only, appID)
}

// fileRun runs the apps of a run file in self-hosted mode.
func fileRun(ctx context.Context, opts *runOptions) error {
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	file, err := opts.readRunFile(func(app *runfile.App) error {
		if !opts.runs(app.AppID) {
			return nil // its program may be missing
		}
		app.Layout = l
		return app.Complete()
	})
	if err != nil {
		return err
	}
	if err := opts.prepare(ctx); err != nil {
		return err
	}
	if err := opts.isolate(file); err != nil {
		return err
	}
	f := runner.RunFile{Path: file.Path, Name: file.Name, Partial: len(opts.only) > 0}
	for _, app := range file.Apps {
		o := app.RunOptions
		o.Watchdog, o.Daprd, o.LogAsJSON = opts.run.Watchdog, opts.run.Daprd, opts.LogAsJSON
		o.NoLocalRedis = opts.run.NoLocalRedis
		o.Inherit(opts.Env)
		if app.RuntimePath != "" {
			other := layout.Layout{Root: filepath.Join(app.RuntimePath, layout.FolderName)}
			if o.Daprd, err = opts.Daprd(ctx, other, opts.Status.Info); err != nil {
				return err
			}
		}
		f.Apps = append(f.Apps, o)
	}
	if !opts.dashboardGiven {
		opts.dashboard = file.Dashboard && !f.Partial // the run of the other apps has one
	}
	streams := opts.withInput(opts.streams())
	streams.Adviser = &digest.Digest{RunFile: file.Path}
	stop := opts.serveDashboard(ctx, &streams, f.Apps[0].Env)
	defer stop()
	return exit(runner.RunTogether(context.WithoutCancel(ctx), f, streams))
}

// hintAtRunFile warns if a run that names no app has probably meant the run file in its directory.
func (opts *runOptions) hintAtRunFile() {
	if opts.run.AppID != "" || len(opts.run.Command) > 0 {
		return
	}
	if path, err := opts.RunFile(".").AbsolutePath(); err == nil && layout.Exists(path) {
		opts.Status.Warning("This starts only a sidecar. To run the apps of %s: dapr run -f .", filepath.Base(path))
	}
}
