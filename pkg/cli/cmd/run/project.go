package run

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/machine/project"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// isolate puts the apps of an isolated run file into their project's namespace.
func (opts *runOptions) isolate(file *runfile.File) error {
	if file.ProjectDir == "" {
		return nil
	}
	p, err := project.Open(opts.run.Layout, file.ProjectDir, file.Name)
	if err != nil {
		return err
	}
	if p.CopiedFrom != "" {
		opts.Status.Warning(`This project has a copy of the state of %s, but none of its workflows, jobs and events. To start empty, stop it and run "dapr reset"`, p.CopiedFrom)
	}
	for i := range file.Apps {
		file.Apps[i].Env = append(file.Apps[i].Env, p.Variable())
	}
	return nil
}

// joinProject makes a run without a run file a part of the project in the working directory, if there is one and the
// user has not chosen a namespace. So the sidecar of an app that an IDE starts reaches the other apps and their data.
func (opts *runOptions) joinProject() error {
	if opts.Env.Get("NAMESPACE") != "" {
		return nil
	}
	p, found, err := project.Enclosing(opts.run.Layout, ".")
	if !found || err != nil {
		return err
	}
	o := &opts.run
	// The paths of the flags are relative to this directory, in which the sidecar does not run.
	for i, path := range o.ResourcesPaths {
		if o.ResourcesPaths[i], err = filepath.Abs(path); err != nil {
			return err
		}
	}
	if o.Config != "" {
		if o.Config, err = filepath.Abs(o.Config); err != nil {
			return err
		}
	}
	file, err := opts.RunFile(p.Dir).Read(func(*runfile.App) error { return nil })
	if err != nil {
		return err
	}
	own := slices.IndexFunc(file.Apps, func(app runfile.App) bool { return app.AppID == o.AppID })
	model := file.Apps[max(own, 0)]
	if len(o.ResourcesPaths) == 0 {
		o.ResourcesPaths = model.ResourcesPaths
	}
	o.Config = cmp.Or(o.Config, model.Config)
	o.SidecarDir = p.Dir
	o.Env = append(slices.Clone(o.Env), p.Variable())
	opts.Status.Info("The app runs in the project %s, and shares its data", p.Dir)
	return nil
}
