package workflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// pollsUntilNote is the number of polls, about 4 seconds, after which --wait says what the instance waits for.
	pollsUntilNote = 9
	// maxFailedPolls is the number of consecutive failed polls, about half a minute, after which --wait gives up.
	maxFailedPolls = 30
)

// awaitResult implements --wait. The standard output gets only the result.
func (opts *options) awaitResult(cmd *cobra.Command, app *workflows.App, id, output string) error {
	ctx, streams := cmd.Context(), opts.IOStreams
	opts.Status.Linef(streams.ErrOut, cmdutil.Success, "Workflow instance started successfully: %s", id)
	i, err := opts.awaitEnd(ctx, app, id)
	if err != nil {
		return fmt.Errorf("the instance %s has started, but its result is unknown: %w", id, err)
	}
	switch {
	case cmdutil.IsData(output):
		err = cmdutil.WriteData(streams.Out, output, i)
	case i.Status != "COMPLETED":
		if e, err := opts.explain(ctx, app, id); err == nil && !opts.Status.IsJSON() {
			fmt.Fprint(streams.ErrOut, opts.explanation(e, opts.sameApp(cmd)))
		}
	case i.Output != nil && streams.IsStdoutTTY():
		_, err = fmt.Fprintln(streams.Out, printable.Text(*i.Output))
	case i.Output != nil:
		_, err = fmt.Fprintln(streams.Out, *i.Output)
	}
	if i.Status == "COMPLETED" {
		return err
	}
	if why := cmp.Or(i.Failure, i.Stall); why != "" {
		return fmt.Errorf("the instance %s is %s: %s", id, i.Status, why)
	}
	return fmt.Errorf("the instance %s is %s", id, i.Status)
}

// awaitEnd polls an instance until it has ended or stalled.
func (opts *options) awaitEnd(ctx context.Context, app *workflows.App, id string) (workflowapi.Instance, error) {
	pause := backoff.Doubling{First: 20 * time.Millisecond, Longest: time.Second}
	for polls, failed := 0, 0; ; polls++ {
		i, err := app.Get(ctx, id)
		switch {
		case sidecarapi.ErrorCode(err) == workflowapi.CodeNotFound:
			return i, fmt.Errorf("it was purged, perhaps by a short retention: %w", err)
		case err != nil:
			failed++
		case slices.Contains([]string{"PENDING", "RUNNING", "SUSPENDED", "CONTINUED_AS_NEW"}, i.Status):
			failed = 0
		default:
			return i, nil
		}
		if failed == maxFailedPolls {
			return i, err
		}
		if polls == pollsUntilNote {
			if e, err := app.Waits(ctx, id); err == nil && len(e.Waits) > 0 {
				opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Pending, "It waits for %s", e.Waits[0].What)
			}
		}
		if err := pause.Wait(ctx); err != nil {
			return i, err
		}
	}
}
