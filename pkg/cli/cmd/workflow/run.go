package workflow

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func newCmdRun(opts *options) *cobra.Command {
	var req workflowapi.StartRequest
	var output string
	var wait bool
	cmd := &cobra.Command{
		Use:   "run NAME",
		Short: "Start a workflow",
		Long: `Start an instance of a workflow, and print its ID. The command returns after the first
turn of the workflow. If the instance has a start time, is queued or finds no worker, the
command returns once it is stored; "dapr workflow explain" says why it waits. The ID of an
instance that has ended can be used again, which replaces its history. For 10 minutes after
a completion, a start with the same name and input is refused as a duplicate.

With --wait, the command waits for the instance to end, and prints its output. It fails if
the instance fails, stalls or is terminated. Ctrl-C ends only the wait.`,
		Example: `  dapr workflow run order --instance-id a1 --input '{"item":"hat"}'
  dapr workflow run order --input '{"item":"hat"}' --wait
  dapr workflow run report --start-time 2h --kubernetes --app-id shop`,
		Args: cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name = args[0]
			return opts.withApp(cmd.Context(), func(app *workflows.App) error {
				id, err := app.Start(cmd.Context(), req)
				if err != nil {
					return err
				}
				if wait {
					return opts.awaitResult(cmd, app, id, output)
				}
				// The start succeeds even if no worker knows the workflow's name.
				if i, err := app.Get(cmd.Context(), id); err == nil && (i.Status == "FAILED" || i.Status == "STALLED") {
					defer opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "It has %s already: %s", strings.ToLower(i.Status), cmp.Or(i.Failure, i.Stall))
				}
				return opts.Done(output, workflowapi.Started{ID: id}, "Workflow instance started successfully: %s", id)
			})
		},
	}
	cmd.Flags().StringVarP(&req.ID, "instance-id", "i", "", "ID of the instance (default: a random one)")
	cmdutil.CommandLineOnly(cmd.Flags(), "instance-id")
	dataFlag(cmd, &req.Input, "input", "x", "Input of the workflow")
	opts.timeFlag(cmd, &req.StartTime, "start-time", "s", "Start after this duration, such as 90m or 7d, or at this time", workflows.ParseDelay)
	cmd.Flags().BoolVar(&wait, "wait", false, "Wait for the instance to end, and print its output")
	cmdutil.CommandLineOnly(cmd.Flags(), "wait") // scripts set DAPR_WAIT for "dapr init"
	cmdutil.TypedOutputFlag(cmd, &output, "json", "yaml")
	return cmd
}
