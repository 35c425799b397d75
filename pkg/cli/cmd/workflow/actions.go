package workflow

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func (opts *options) changer(action, doing string, done func(workflows.Result) string) *changer {
	return &changer{options: opts, change: workflows.Change{Action: action}, doing: doing, done: done}
}

func newCmdRaiseEvent(opts *options) *cobra.Command {
	c := opts.changer(workflowapi.Raise, "Raising the event in", nil)
	c.done = func(r workflows.Result) string {
		return fmt.Sprintf("Workflow '%s' raised event '%s' successfully", r.ID, c.change.Event)
	}
	cmd := c.command(&cobra.Command{
		Use:   "raise-event [ID/]EVENT",
		Short: "Send an event to workflow instances",
		Long: `Send an event to a workflow instance, which keeps it until the workflow waits for an event
of that name. With filters or --all, the argument is only the name of the event.
With --or-start, an instance that is missing or has ended is started first, in the same step.`,
		Example: `  dapr workflow raise-event a1/approval --input true
  dapr workflow raise-event ann/command --input '{"add": "hat"}' --or-start cart
  dapr workflow raise-event approval --input false --filter-name order --filter-min-age 2d`,
		Args: cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, event, hasID := strings.Cut(args[0], "/")
			switch {
			case c.change.StartInput != nil && c.change.OrStart == "":
				return cmdutil.FlagErrorf("--start-input needs --or-start with the name of the workflow")
			case !hasID && c.selects():
				c.change.Event = args[0]
				return c.run(cmd.Context(), nil)
			case id == "" || event == "":
				return cmdutil.FlagErrorf("%q is not ID/EVENT, such as a1/approval; the name of an event alone needs a filter or --all", args[0])
			}
			c.change.Event = event
			return c.run(cmd.Context(), []string{id})
		},
	})
	dataFlag(cmd, &c.change.Data, "input", "x", "Data of the event")
	cmd.Flags().StringVar(&c.change.OrStart, "or-start", "", "Workflow to start if the instance is missing or has ended")
	dataFlag(cmd, &c.change.StartInput, "start-input", "", "Input of that workflow")
	return cmd
}

func newCmdSuspend(opts *options) *cobra.Command {
	c := opts.changer(workflowapi.Suspend, "Suspending", withID("Workflow '%s' suspended successfully"))
	cmd := c.command(&cobra.Command{
		Use:   "suspend [ID...]",
		Short: "Suspend workflow instances",
		Long: `Suspend workflow instances until "dapr workflow resume". Running activities continue.
Their results, events and timers are buffered until the instance resumes.`,
		Example: `  dapr workflow suspend a1 --reason "the bank is down"
  dapr workflow suspend --filter-name order --dry-run`,
	})
	cmd.Flags().StringVarP(&c.change.Reason, "reason", "r", "", "Reason, for the history")
	return cmd
}

func newCmdResume(opts *options) *cobra.Command {
	c := opts.changer(workflowapi.Resume, "Resuming", withID("Workflow '%s' resumed successfully"))
	cmd := c.command(&cobra.Command{
		Use:   "resume [ID...]",
		Short: "Resume suspended workflow instances",
		Long: `Resume suspended workflow instances. For failed or stalled ones, use "dapr workflow retry",
and for those migrated from Dapr, "dapr workflow recover".`,
		Example: `  dapr workflow resume a1
  dapr workflow resume --all`,
	})
	cmd.Flags().StringVarP(&c.change.Reason, "reason", "r", "", "Reason, for the history")
	return cmd
}

func newCmdTerminate(opts *options) *cobra.Command {
	c := opts.changer(workflowapi.Terminate, "Terminating", withID("Workflow '%s' terminated successfully"))
	cmd := c.command(&cobra.Command{
		Use:   "terminate [ID...]",
		Short: "Terminate workflow instances",
		Long: `Terminate workflow instances and their children. No more of their code runs, including
compensation steps. Running activities continue, and the histories are kept.
A failed instance, selected by its ID or its status, stays FAILED and cannot be retried.`,
		Example: `  dapr workflow terminate a1 --output '{"reason":"withdrawn"}'
  dapr workflow terminate --filter-name order --filter-min-age 30d --dry-run`,
	})
	dataFlag(cmd, &c.change.Data, "output", "o", "Output of the instance")
	return cmd
}

func newCmdPurge(opts *options) *cobra.Command {
	c := opts.changer(workflowapi.Purge, "Purging", withID("Purged workflow instance %q"))
	cmd := c.command(&cobra.Command{
		Use:   "purge [ID...]",
		Short: "Delete workflow instances that have ended",
		Long: `Delete workflow instances that have ended, with their histories and their children. This
cannot be undone. --force also deletes an instance that has not ended, if you name its ID
or its status, and works while the app has no worker.`,
		Example: `  dapr workflow purge a1 a2
  dapr workflow purge --filter-status COMPLETED --filter-min-age 30d --dry-run`,
		Args: cmdutil.ArgsAsInUse(0, -1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			if cmd.Flags().Changed("all-filter-status") && c.query.CreatedBefore.IsZero() {
				return cmdutil.FlagErrorf("--all-filter-status needs --all-older-than; for instances of any age, use --filter-status")
			}
			return c.run(cmd.Context(), ids)
		},
	})
	opts.ageFlag(cmd, &c.query.CreatedBefore, "all-older-than", "", "The same as --filter-min-age")
	statusFlag(cmd, &c.query.Statuses, "all-filter-status", "", "The same as --filter-status, but needs --all-older-than")
	cmd.MarkFlagsMutuallyExclusive("all-older-than", "filter-min-age")
	cmd.Flags().BoolVar(&c.change.Force, "force", false, "Also delete instances that have not ended; with filters, name their status")
	cmdutil.CommandLineOnly(cmd.Flags(), "force")
	opts.databaseFlags(cmd, cmdutil.IgnoredFlag{Name: "scheduler-namespace", Default: "", Why: "the sidecar deletes the timers"})
	return cmd
}

func newCmdRetry(opts *options) *cobra.Command {
	c := opts.changer(workflowapi.Retry, "Retrying", withID("Retrying workflow instance %q"))
	cmd := c.command(&cobra.Command{
		Use:   "retry [ID...]",
		Short: "Continue failed or stalled workflow instances",
		Long: `Continue workflow instances that an error has failed or stalled, under the same IDs, together
with their failed children and parents. No step with a recorded result runs again. The
command refuses an instance that cannot go on safely, as after a compensation.
With filters or --all, it skips such an instance if that is FAILED.

A failed or unfinished activity runs again when the workflow waits for it, and is held until
then. An activity that waits for its next attempt runs at once; with filters, that needs
--filter-status RUNNING.`,
		Example: `  dapr workflow retry a1
  dapr workflow retry --filter-max-age 1d --kubernetes --app-id shop
  dapr workflow retry --filter-error "card declined" --give-up --dry-run`,
		Args: cmdutil.ArgsAsInUse(0, -1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			if c.change.Start != "" && len(ids) == 0 {
				return cmdutil.FlagErrorf("--start needs the IDs of instances, because other instances may have canceled that activity")
			}
			// A selection also finds the failed payments of canceled orders, which nobody has looked at.
			c.change.Alone = c.change.Force && len(ids) > 0
			if c.change.GiveUp {
				c.doing, c.done = "Giving up", withID("Gave up workflow instance %q")
			}
			return c.run(cmd.Context(), ids)
		},
	})
	errorFlag(cmd, &c.change.Error)
	cmd.Flags().BoolVar(&c.change.GiveUp, "give-up", false, "Let stalled instances fail with their errors, which their parents then get")
	cmd.Flags().BoolVar(&c.change.Force, "force", false, "Continue a child without its parent; a FAILED one only if you name its ID")
	cmd.Flags().StringVar(&c.change.Start, "start", "", "Name of a held activity to start; only for one whose result the workflow needs")
	cmd.MarkFlagsMutuallyExclusive("give-up", "force")
	cmd.MarkFlagsMutuallyExclusive("give-up", "start")
	cmdutil.CommandLineOnly(cmd.Flags(), "start")
	cmdutil.CommandLineOnly(cmd.Flags(), "give-up")
	cmdutil.CommandLineOnly(cmd.Flags(), "force")
	return cmd
}

func newCmdRerun(opts *options) *cobra.Command {
	var fromFailure bool
	c := opts.changer(workflowapi.Rerun, "Rerunning", nil)
	c.done = func(r workflows.Result) string {
		if c.selects() {
			return fmt.Sprintf("Rerunning workflow instance %q as %s", r.ID, r.NewID)
		}
		return "Rerunning workflow instance: " + r.NewID
	}
	cmd := c.command(&cobra.Command{
		Use:   "rerun [ID...]",
		Short: "Run workflow instances again, from one of their tasks",
		Long: `Start a new instance with the history of one that has ended, up to the activity, timer or
child that --event-id names. This task and all after it run again. "dapr workflow history"
shows the IDs. A timer keeps its due time, so an expired one fires at once. A child cannot
be rerun alone.

--from-failure repeats the failed steps of a FAILED instance, and keeps its events and its
other results. Prefer "dapr workflow retry", because a new ID changes the idempotency keys
that contain it. Neither command continues an instance that has been rerun.`,
		Example: `  dapr workflow rerun a1
  dapr workflow rerun a1 --event-id 2 --new-instance-id a1-again
  dapr workflow rerun --from-failure --filter-max-age 1h --dry-run`,
		Args: cmdutil.ArgsAsInUse(0, -1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			if c.change.NewID != "" && len(ids) != 1 {
				return cmdutil.FlagErrorf("--new-instance-id needs the id of exactly one instance")
			}
			switch {
			case fromFailure && c.change.NewID != "":
				return cmdutil.FlagErrorf("remove --new-instance-id: --from-failure derives the ID, so that no later command reruns the instance again")
			case fromFailure && cmd.Flags().Changed("event-id"):
				return cmdutil.FlagErrorf("remove --event-id or --from-failure: each chooses the step at which the rerun begins")
			case fromFailure && c.change.Data != nil:
				return cmdutil.FlagErrorf("remove --input: --from-failure may repeat several steps. To change the input of one, use --event-id instead")
			case fromFailure:
				c.change.Action = workflowapi.RerunFromFailure
			case c.change.Force:
				return cmdutil.FlagErrorf("--force needs --from-failure")
			default:
				c.change.FromFirstTask = !cmd.Flags().Changed("event-id")
			}
			return c.run(cmd.Context(), ids)
		},
	})
	cmd.Flags().Uint32VarP(&c.change.EventID, "event-id", "e", 0, "ID of the task from which the instance runs again (default: its first task)")
	cmd.Flags().StringVar(&c.change.NewID, "new-instance-id", "", "ID of the new instance (default: a generated one)")
	dataFlag(cmd, &c.change.Data, "input", "x", "New input of that task")
	errorFlag(cmd, &c.change.Error)
	cmd.Flags().BoolVar(&fromFailure, "from-failure", false, "Begin at the step that has made the instance fail")
	cmd.Flags().BoolVar(&c.change.Force, "force", false, "With --from-failure: also if other steps would run again, or a compensation has begun")
	cmdutil.CommandLineOnly(cmd.Flags(), "from-failure")
	cmdutil.CommandLineOnly(cmd.Flags(), "force")
	return cmd
}

func newCmdRecover(opts *options) *cobra.Command {
	c := opts.changer(workflowapi.Recover, "Recovering", withID("Workflow '%s' recovered successfully"))
	return c.command(&cobra.Command{
		Use:   "recover [ID...]",
		Short: "Recreate the timers and resend the pending work of workflow instances",
		Long: `Recreate the timers of unfinished workflow instances from their histories, and resend
their pending activities and children. Run it once for each app after a migration from
Dapr, after a rollback, or after the scheduler has lost its data. It is safe for other
instances, and a suspended one stays suspended.`,
		Example: `  dapr workflow recover --all --dry-run
  dapr workflow recover --all --kubernetes --app-id shop`,
	})
}
