package scheduler

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func newCmdDelete(opts *options) *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:     "delete NAME...",
		Aliases: []string{"d", "del"},
		Short:   "Delete jobs and reminders by their names",
		Long:    `Delete jobs and reminders by their names. A name that does not exist gets a warning.`,
		Example: `  dapr scheduler delete app/shop/cleanup actor/Cart/ann/expire`,
		Args:    cmdutil.ArgsAsInUse(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return opts.useKeys(cmd.Context(), names, func(s schedules.Scheduler, keys []schedulerapi.Key) error {
				deleted := []string{}
				for i, key := range keys {
					switch existed, err := s.Delete(cmd.Context(), key); {
					case err != nil:
						return err
					case existed && cmdutil.IsData(output):
						deleted = append(deleted, names[i])
					case existed:
						opts.Status.Success("Deleted %s", names[i])
					default:
						opts.Status.Warning("Namespace %q has no job %s", opts.namespace, names[i])
					}
				}
				if cmdutil.IsData(output) {
					return cmdutil.WriteData(opts.IOStreams.Out, output, map[string][]string{"deleted": deleted})
				}
				return nil
			})
		},
	}
	cmdutil.TypedOutputFlag(cmd, &output, "json", "yaml")
	return cmd
}

func newCmdDeleteAll(opts *options) *cobra.Command {
	var output string
	var failing, yes bool
	cmd := &cobra.Command{
		Use:     "delete-all FILTER",
		Aliases: []string{"da", "delall"},
		Short:   "Delete all jobs and reminders that a filter selects",
		Long: `Delete all jobs and reminders of a namespace that a filter selects:

  all
  app, app/APP
  actor/TYPE, actor/TYPE/ID
  event/APP (its delayed events)
  workflow, workflow/APP, workflow/APP/INSTANCE (with their activities)

With --failing, delete only your jobs and reminders that wait for a retry. The command
names them and asks, because a recurring one is deleted with all its later firings.`,
		Example: `  dapr scheduler delete-all app/shop
  dapr scheduler delete-all actor/Cart/ann
  dapr scheduler delete-all actor/Cart --failing`,
		Args: cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := schedules.Prefixes(opts.namespace, args[0]); err != nil {
				return cmdutil.FlagErrorf("%w", err)
			}
			return opts.use(cmd.Context(), func(s schedules.Scheduler) error {
				prefixes, err := schedules.Prefixes(opts.namespace, args[0]) // in the namespace that use has chosen
				if err != nil {
					return err
				}
				if failing && opts.throughSidecars {
					return fmt.Errorf("--failing needs %w", tenant.ErrNeedsScheduler)
				}
				remove := s.DeleteAll
				if failing {
					remove = func(ctx context.Context, prefixes []string) (int, error) {
						return opts.deleteFailing(ctx, s, prefixes, yes)
					}
				}
				n, err := remove(cmd.Context(), prefixes)
				if err != nil {
					return err
				}
				return opts.Done(output, map[string]int{"count": n}, "Deleted %s in namespace %q", countOf(n), opts.namespace)
			})
		},
	}
	cmd.Flags().BoolVar(&failing, "failing", false, "Delete only the jobs and reminders whose next firing has failed")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "With --failing: do not ask for confirmation")
	cmdutil.TypedOutputFlag(cmd, &output, "json", "yaml")
	return cmd
}
