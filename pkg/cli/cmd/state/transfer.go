package state

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/backup/appstate"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const aboutStoppedApp = `Stop the app first. The command starts a sidecar of its own: self-hosted with the
resources that you name as for "dapr run", and in a cluster as a short-lived pod.`

func newCmdExport(parent *options) *cobra.Command {
	opts := &transferOptions{options: parent}
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Back up an app's state, workflows and jobs to a file",
		Long: `Write an app's values, actor state, workflows, timers, reminders, jobs and delayed events
to a file, as a backup or for another store. Only you can read the file, and encrypted
rows stay encrypted. If the export fails, an earlier file stays as it is.

` + aboutStoppedApp + `

With --live, the app keeps running, and the export reads a consistent snapshot of each
store. That works on SQLite, PostgreSQL and MySQL.`,
		Example: `  dapr state export --app-id shop --output-file shop.state
  dapr state export --app-id shop --live --output-file shop.state
  dapr state export --app-id shop --run-file . --output-file shop.state
  dapr state export --kubernetes --app-id shop --output-file - | gzip > shop.state.gz`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return opts.export(cmd) },
	}
	opts.addFlags(cmd)
	cmdutil.OutputFileFlag(cmd, &opts.path)
	cmd.Flags().BoolVar(&opts.live, "live", false, "Export a snapshot while the app runs (SQLite, PostgreSQL and MySQL)")
	cmdutil.CommandLineOnly(cmd.Flags(), "live") // DAPR_LIVE would let a move leave the last writes behind
	return cmd
}

func (opts *transferOptions) export(cmd *cobra.Command) error {
	if err := cmdutil.CheckOutputFile(opts.IOStreams, opts.path); err != nil {
		return err
	}
	site, o, err := opts.site(cmd)
	if err != nil {
		return err
	}
	if opts.machine != nil {
		if err := opts.machine.CheckSource(o.Stores); err != nil {
			return err
		}
	}
	if opts.machine != nil && opts.live && !o.Force {
		if err := opts.machine.CheckRunning(cmd.Context(), o.Stores); err != nil {
			return err
		}
	}
	export := appstate.ExportOptions{Options: o, Live: opts.live}
	if opts.path != cmdutil.StandardStream {
		export.Replaces = opts.path
	}
	var summary appstate.Summary
	err = cmdutil.WriteOutput(opts.IOStreams, opts.path, func(w io.Writer) (err error) {
		stop := cmdutil.ShowProgress(opts.Factory, o.Progress.String)
		defer stop()
		summary, err = appstate.Export(cmd.Context(), site, w, opts.Now(), export)
		return err
	})
	if err != nil {
		return fmt.Errorf("the export has failed: %w", err)
	}
	opts.describe(summary)
	if opts.path == cmdutil.StandardStream {
		opts.printer(cmdutil.Success)("Exported the state of the app %s", o.AppID)
	} else {
		opts.Status.Success("Exported the state of the app %s to %s", o.AppID, opts.path)
	}
	return nil
}

// describe prints where the state is and how much of it, so that a wrong store gets noticed.
func (opts *transferOptions) describe(summary appstate.Summary) {
	info := opts.printer(cmdutil.Info)
	for _, store := range summary.Stores {
		where := "namespace " + summary.Namespace
		if opts.machine != nil {
			where = opts.machine.ComponentFile(store.Name)
		}
		counts := quantity.Count(store.Values, "value")
		if store.Actors || store.ActorRows > 0 {
			counts += fmt.Sprintf(", %s, %s of actors and workflows", quantity.Count(store.Workflows, "workflow"), quantity.Count(store.ActorRows, "row"))
		}
		info("Store %s (%s, %s): %s", store.Name, store.Type, where, counts)
	}
	if c := summary.Scheduler; c != nil {
		info("Scheduler: %s, %s, %s, %s", quantity.Count(c.Jobs, "job"), quantity.Count(c.Reminders, "reminder"),
			quantity.Count(c.Timers, "workflow timer"), quantity.Count(c.DelayedEvents, "delayed event"))
	}
	if summary.Rows() == 0 {
		opts.printer(cmdutil.Warning)("The export has no values, actors or workflows. If you expected some, check its app ID, namespace and resources")
	}
}
