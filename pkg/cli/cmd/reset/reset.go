// Package reset implements "dapr reset".
package reset

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/machine/project"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// kinds is what a reset deletes.
const kinds = "state, events, jobs, actors and workflows"

type options struct {
	*cmdutil.Factory

	// path is a run file or its directory, or "" for the nearest one.
	path string
	yes  bool
}

// NewCmdReset returns the command "dapr reset".
func NewCmdReset(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "reset",
		Short: "Delete the data of a project on this machine",
		Long: `Delete the ` + kinds + ` of a project, whose apps must
be stopped. A project has a run file with "isolated: true", as "dapr new" writes it.

The command empties the directory .dapr/project, which also has the apps' databases, and the
project's namespace in the local broker and scheduler. It warns of components and databases
that keep their data elsewhere. Secrets, logs and traces stay.`,
		Example: `  # Empty the project that this directory belongs to
  dapr reset

  # Empty the project in the directory shop, without a question
  dapr reset --run-file shop --yes`,
		Args: cmdutil.ArgsAsInUse(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error { return opts.run(cmd.Context()) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&opts.path, "run-file", "f", "", "Run file of the project, or its directory (default: the nearest dapr.yaml in this directory or above)")
	flags.BoolVarP(&opts.yes, "yes", "y", false, "Do not ask for confirmation")
	cmdutil.CommandLineOnly(flags, "run-file")
	cmdutil.CommandLineOnly(flags, "yes")
	return cmd
}

func (opts *options) run(ctx context.Context) error {
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	file, err := opts.readRunFile()
	if err != nil {
		return err
	}
	p, err := project.Open(l, file.ProjectDir, file.Name)
	if err != nil {
		return err
	}
	if err := checkStopped(l, p, file); err != nil {
		return err
	}
	for _, c := range outsideComponents(l, file) {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "The component %s keeps its data outside the project, so it is not emptied", c)
	}
	opts.nameDatabases(file)
	if !opts.yes {
		if err := opts.confirm(p); err != nil {
			return err
		}
		if err := checkStopped(l, p, file); err != nil { // The apps may have started during the question.
			return err
		}
	}
	if err := opts.emptyNamespace(ctx, l, p.Namespace); err != nil {
		return err
	}
	if err := p.RemoveFiles(); err != nil {
		return fmt.Errorf("the events and jobs are deleted, but the state is not: %w", err)
	}
	opts.Status.Success("Deleted the %s of the project %s", kinds, p.Dir)
	return nil
}

func (opts *options) readRunFile() (*runfile.File, error) {
	path := opts.path
	if path == "" {
		path = runfile.Nearest(".")
	}
	switch path {
	case "":
		return nil, cmdutil.FlagErrorf("this directory belongs to no project: name one with --run-file")
	case "-":
		return nil, cmdutil.FlagErrorf("--run-file must be a file or a directory")
	}
	file, err := opts.RunFile(path).Read(func(*runfile.App) error { return nil })
	if err != nil {
		return nil, err
	}
	if file.ProjectDir == "" {
		return nil, fmt.Errorf(`nothing was deleted: %s lacks "isolated: true", so its apps share their data with others; "dapr uninstall --all" deletes that of all apps`, file.Path)
	}
	return file, nil
}

// nameDatabases says for each app with a database whether the reset deletes it.
func (opts *options) nameDatabases(file *runfile.File) {
	apps, _ := file.WithoutReplicas()
	for _, app := range apps {
		app.Inherit(opts.Env)
		switch {
		case app.Database != app.AppID:
		case environ.Get(app.Env, runner.DatabaseVariable) != "":
			opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "The database in %s of %s is outside the project, so it is not emptied", runner.DatabaseVariable, app.AppID)
		default:
			opts.Status.Info("The reset includes the database of %s", app.AppID)
		}
	}
}

func checkStopped(l layout.Layout, p project.Project, file *runfile.File) error {
	active, err := project.ActiveApps(l)
	if err != nil {
		return err
	}
	var ids []string
	stop := ""
	for _, app := range active {
		if app.Namespace != p.Namespace {
			continue
		}
		ids = append(ids, app.ID)
		if app.InProject {
			stop = "dapr stop -f " + file.Path
		}
	}
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	if stop == "" {
		stop = "dapr stop -n " + p.Namespace + " " + strings.Join(ids, " ")
	}
	return fmt.Errorf(`nothing was deleted, because the project runs (%s): stop it first with "%s"`, strings.Join(ids, ", "), stop)
}

func (opts *options) confirm(p project.Project) error {
	if !opts.IOStreams.IsStdinTTY() {
		return fmt.Errorf("nothing was deleted: confirm with --yes that the project %s loses its %s", p.Dir, kinds)
	}
	question := fmt.Sprintf("Delete the %s of the project %q?", kinds, p.Dir)
	if yes, err := cmdutil.Confirm(opts.IOStreams.In, opts.IOStreams.ErrOut, question); yes || err != nil {
		return err
	}
	return errors.New("nothing was deleted")
}

// emptyNamespace deletes the events, jobs and reminders that the local service has for a namespace.
func (opts *options) emptyNamespace(ctx context.Context, l layout.Layout, namespace string) error {
	if !layout.Exists(l.LocalService()) {
		return nil
	}
	source, err := opts.Programs()
	if err != nil {
		return err
	}
	daprd, err := install.FindDaprd(ctx, l, source)
	if err != nil {
		return err
	}
	program := filepath.Join(filepath.Dir(daprd), layout.ExecutableName(layout.ControlPlane))
	if err := local.DeleteTopics(ctx, l, program, opts.Env, namespace); err != nil {
		return fmt.Errorf("delete the events: %w", err)
	}
	conn, stop, err := local.Scheduler(ctx, l, program, opts.Env)
	if err != nil {
		return err
	}
	defer stop()
	prefixes, err := schedules.Prefixes(namespace, schedules.All)
	if err != nil {
		return err
	}
	if _, err := schedules.New(conn).DeleteAll(ctx, prefixes); err != nil {
		return fmt.Errorf("the events are deleted, but the jobs and the state are not: %w", err)
	}
	return nil
}
