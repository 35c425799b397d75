package workflow

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

func newCmdHistory(opts *options) *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:   "history ID",
		Short: "Show the events of a workflow instance",
		Long: `Show the events of a workflow instance, the oldest first. For the result of a task,
ELAPSED is the duration of the task. For other events, it is the time since the previous
event. "dapr workflow rerun" takes an EVENTID.

The default table leaves out the events that only begin a turn. The wide table adds them,
and the beginning of inputs and outputs. --output json has all values in full.`,
		Example: `  dapr workflow history a1
  dapr workflow history a1 --kubernetes --app-id shop --output json`,
		Args: cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return opts.withApp(cmd.Context(), func(app *workflows.App) error {
				switch events, err := app.History(cmd.Context(), args[0]); {
				case err != nil:
					return err
				case cmdutil.IsData(output):
					return cmdutil.WriteData(opts.IOStreams.Out, output, events)
				case len(events) == 0:
					opts.Status.Info(`The instance %q has no events yet; "dapr workflow explain" says what it waits for`, args[0])
					return nil
				default:
					return historyTable(events, output == "wide").Write(opts.IOStreams.Out)
				}
			})
		},
	}
	cmdutil.OutputFlag(cmd, &output, "table", "table", "wide", "json", "yaml")
	opts.databaseFlags(cmd)
	return cmd
}

func historyTable(events []workflows.Event, wide bool) cmdutil.Table {
	t := cmdutil.Table{Headers: []string{"TYPE", "NAME", "EVENTID", "ELAPSED", "STATUS", "DETAILS"}}
	if wide {
		t.Headers = []string{"PLAY", "TYPE", "NAME", "EVENTID", "TIMESTAMP", "ELAPSED", "STATUS", "DETAILS", "ROUTER", "EXECUTION ID", "ATTRS"}
	}
	var lastTurn string
	for _, e := range events {
		// Some SDKs repeat the version in every turn.
		addsNothing := e.Details == "" || strings.HasPrefix(lastTurn+" ", e.Details+" ")
		isRepeated := e.Type == workflows.TurnBegins && addsNothing
		if e.Type == workflows.TurnBegins && !isRepeated {
			lastTurn = e.Details
		}
		id := ""
		if e.ID != nil {
			id = fmt.Sprint(*e.ID)
		}
		if wide {
			t.Rows = append(t.Rows, []string{strconv.Itoa(e.Play), e.Type, e.Name, id, stamp(e.Timestamp), e.Elapsed, e.Status, cut(e.Details), e.Router, e.ExecutionID, cut(e.Attrs)})
		} else if !isRepeated {
			t.Rows = append(t.Rows, []string{e.Type, e.Name, id, e.Elapsed, e.Status, cut(e.Details)})
		}
	}
	return t
}
