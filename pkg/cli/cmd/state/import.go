package state

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/backup/appstate"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

func newCmdImport(parent *options) *cobra.Command {
	opts := &transferOptions{options: parent}
	cmd := &cobra.Command{
		Use:   "import",
		Short: "Restore an app's state, workflows and jobs from a file",
		Long: `Add what "dapr state export" has written to the app's stores, which may be of other types,
and to the scheduler. The import checks the whole file and the target before it writes,
and compares both afterwards. You can repeat it after an interruption. Until it is
complete, the app cannot use these stores.

The import names what only the target has. To restore a backup in place, add --replace,
which deletes that. --dry-run only checks, and also works while the app runs.

` + aboutStoppedApp,
		Example: `  dapr state import --app-id shop --resources-path ./postgres --input-file shop.state
  dapr state import --app-id shop --input-file shop.state --replace --dry-run
  dapr state export -a shop -o - | dapr state import -a shop -f - --kubernetes`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cmdutil.ReadInput(opts.IOStreams, opts.path, func(in io.Reader) error { return opts.importFrom(cmd, in) })
		},
	}
	opts.addFlags(cmd)
	cmdutil.InputFileFlag(cmd, &opts.path)
	flags := cmd.Flags()
	o := &opts.importing
	flags.StringToStringVar(&o.Rename, "rename-store", nil, "`OLD=NEW` imports the store OLD of the file into the store NEW; repeatable")
	flags.BoolVar(&o.Overwrite, "overwrite", false, "Replace what differs in the target, even if the app may then repeat work")
	flags.BoolVar(&o.Replace, "replace", false, "Make the target equal to the file: overwrite, and delete what only the target has of this app")
	flags.BoolVarP(&opts.yes, "yes", "y", false, "With --replace: do not ask for confirmation")
	flags.BoolVar(&o.AsJSON, "as-json", false, "Store all JSON objects and arrays so that queries find them, which may reorder their fields")
	flags.BoolVar(&o.DryRun, "dry-run", false, "Check the file against the target, and write nothing")
	flags.StringArrayVar(&o.Skip, "skip", nil, "Leave out the value with this `KEY`, or the actor or workflow TYPE||ID; repeatable")
	flags.BoolVar(&o.SkipActors, "skip-actors", false, "Leave out all actors and their reminders, but not workflows")
	flags.BoolVar(&o.SkipRefused, "skip-refused", false, "Leave out the rows that the target cannot take, each with its actor or workflow")
	flags.BoolVar(&o.AllowOtherNamespace, "allow-other-namespace", false, "Import into a table that the app has used in another namespace")
	flags.BoolVar(&o.SignHistories, "sign-histories", false, "Trust the file's unsigned workflow histories, and sign them with the target's certificate; a repetition needs --replace")
	for _, name := range []string{"overwrite", "replace", "yes", "as-json", "dry-run", "skip", "skip-actors", "skip-refused", "allow-other-namespace", "sign-histories"} {
		cmdutil.CommandLineOnly(flags, name)
	}
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	return cmd
}

func (opts *transferOptions) importFrom(cmd *cobra.Command, in io.Reader) error {
	site, common, err := opts.site(cmd)
	if err != nil {
		return err
	}
	o := opts.importing
	o.Options = common
	stop := cmdutil.ShowProgress(opts.Factory, o.Progress.String)
	o.Confirm = func(ctx context.Context, loss string) error {
		stop()
		defer func() { stop = cmdutil.ShowProgress(opts.Factory, o.Progress.String) }()
		return opts.confirm(ctx, loss)
	}
	result, err := appstate.Import(cmd.Context(), site, in, o)
	stop()
	if err != nil {
		return err
	}
	return opts.report(&result)
}

func (opts *transferOptions) confirm(ctx context.Context, loss string) error {
	if !opts.yes && !opts.IOStreams.IsStdinTTY() {
		return fmt.Errorf("--replace would %s: confirm that with --yes", loss)
	}
	opts.printer(cmdutil.Warning)("The import will %s", loss)
	if opts.yes {
		return nil
	}
	// A read of the terminal cannot be interrupted, but the import must end if the app starts meanwhile.
	answer := make(chan error, 1)
	go func() {
		yes, err := cmdutil.Confirm(opts.IOStreams.In, opts.IOStreams.ErrOut, "Replace the state of the app "+opts.appID+"?")
		if err == nil && !yes {
			err = errors.New("the replacement was not confirmed")
		}
		answer <- err
	}()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// report prints the result. It calls the state verified only if nothing is known to be skipped, torn, misplaced or left over.
func (opts *transferOptions) report(r *appstate.Result) error {
	opts.describe(r.Summary)
	warn := opts.printer(cmdutil.Warning)
	if r.Reformatted > 0 {
		warn("The target stores the JSON of %s with other spacing, escapes or order of fields", quantity.Count(r.Reformatted, "row"))
	}
	if r.Signed > 0 {
		warn("Signed the unsigned histories of %s. The signatures reveal only changes after this import", quantity.Count(r.Signed, "workflow"))
	}
	if len(r.Unlisted) > 0 {
		warn("The import has not checked what else is in %s, whose keys it cannot list", strings.Join(r.Unlisted, ", "))
	}
	counts := fmt.Sprintf("%d new, %d overwritten, %d already there, %d expired", r.Imported-r.Overwritten, r.Overwritten, r.Existing, r.Expired)
	if opts.importing.Replace {
		counts += fmt.Sprintf(", %d deleted", r.Deleted)
	}
	if r.Kept > 0 {
		counts += fmt.Sprintf(", %d only in the target", r.Kept)
	}
	if r.Skipped > 0 {
		counts += fmt.Sprintf(", %d skipped", r.Skipped)
	}
	switch {
	case r.DryRun:
		return opts.Done(opts.output, r, "Checked the import of the app %s, and wrote nothing. It would count %s", r.AppID, counts)
	case r.Torn, r.OtherScheduler, opts.importing.SkipActors, r.Kept+r.Skipped+len(r.Unlisted)+len(r.Warnings) > 0:
		return opts.Done(opts.output, r, "Imported the state of the app %s, and read it back: %s", r.AppID, counts)
	}
	return opts.Done(opts.output, r, "Imported and verified the state of the app %s: %s", r.AppID, counts)
}
