package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// changer is what the commands that change instances share: ids or filters, --dry-run and progress.
type changer struct {
	*options

	change workflows.Change
	// doing begins the line "... N workflow instance(s)".
	doing string
	// done returns the line for an instance that was changed.
	done func(workflows.Result) string

	query       workflowapi.Query
	all, dryRun bool
	output      string
	// changes is the output for programs.
	changes []change
	// hints has each hint of the results once.
	hints []string
}

// change is the output for programs about one instance. A failure is a status line instead.
type change struct {
	ID    string `json:"instanceID"`
	NewID string `json:"newInstanceID,omitempty"`
	// Skipped says why there was nothing to do.
	Skipped string `json:"skipped,omitempty"`
}

// command completes cmd, whose arguments are ids unless it has its own RunE.
func (c *changer) command(cmd *cobra.Command) *cobra.Command {
	cmd.Long += `

Name the instances by their ids, or select them with filters or --all. --dry-run lists
them and changes nothing.`
	if cmd.RunE == nil {
		cmd.Args = cmdutil.ArgsAsInUse(0, -1)
		cmd.RunE = func(cmd *cobra.Command, ids []string) error { return c.run(cmd.Context(), ids) }
	}
	c.filterFlags(cmd, &c.query)
	cmd.Flags().BoolVar(&c.all, "all", false, "Select all instances to which the command applies")
	cmdutil.CommandLineOnly(cmd.Flags(), "all")
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "List the instances, and change nothing")
	if c.change.Action != workflowapi.Terminate { // its --output sets the instance's output
		cmdutil.TypedOutputFlag(cmd, &c.output, "json", "yaml")
	}
	return cmd
}

// selects reports whether flags select the instances.
func (c *changer) selects() bool {
	return c.all || c.change.Error != "" || c.query.Values().Encode() != ""
}

func (c *changer) run(ctx context.Context, ids []string) error {
	err := c.apply(ctx, ids)
	for _, hint := range c.hints {
		c.Status.Linef(c.IOStreams.ErrOut, cmdutil.Info, "%s", hint)
	}
	// After a failure, a script needs to know which instances have changed all the same.
	if cmdutil.IsData(c.output) && !c.dryRun && (err == nil || len(c.changes) > 0) {
		err = cmp.Or(err, cmdutil.WriteData(c.IOStreams.Out, c.output, c.changes))
	}
	return err
}

func (c *changer) apply(ctx context.Context, ids []string) error {
	switch {
	case len(ids) == 0 && !c.selects():
		return cmdutil.FlagErrorf("no instance is named: give its id, a filter such as --filter-name, or --all")
	case len(ids) > 0 && c.selects():
		return cmdutil.FlagErrorf("the id %q is given beside a filter or --all: choose one", ids[0])
	case len(ids) > 0 && c.dryRun:
		return c.withApp(ctx, func(app *workflows.App) error { return c.showNamed(ctx, app, ids) })
	case len(ids) > 0:
		return c.withApp(ctx, func(app *workflows.App) error { return c.changeNamed(ctx, app, ids) })
	}
	q, err := c.change.Narrow(c.query)
	if err != nil {
		return cmdutil.FlagErrorf("%w", err)
	}
	c.needsNamedApp = !c.dryRun && (c.change.Action == workflowapi.Purge || c.change.Action == workflowapi.Terminate || c.change.GiveUp)
	return c.withApp(ctx, func(app *workflows.App) error {
		switch instances, err := app.Select(ctx, c.change, q); {
		case err != nil:
			return err
		case len(instances) == 0 && !cmdutil.IsData(c.output):
			c.Status.Info("The app %s has no such instance to which %s applies", app.ID, c.change.Action)
			if c.change.Action == workflowapi.Resume {
				c.hints = append(c.hints, workflows.RetryHint)
			}
			if c.change.Error != "" {
				c.hints = append(c.hints, `--filter-error is case-sensitive. "dapr workflow explain" shows the error of an instance.`)
			}
			return nil
		case c.dryRun:
			return c.showPlan(ctx, app, instances)
		default:
			return c.changeSelected(ctx, app, instances)
		}
	})
}

func (c *changer) showNamed(ctx context.Context, app *workflows.App, ids []string) (err error) {
	instances := make([]workflowapi.Instance, len(ids))
	for n, id := range ids {
		if instances[n], err = app.Get(ctx, id); err != nil {
			return err
		}
	}
	return c.showPlan(ctx, app, instances)
}

func (c *changer) showPlan(ctx context.Context, app *workflows.App, instances []workflowapi.Instance) error {
	err := c.showInstances(app, instances, nil, cmp.Or(c.output, "table"))
	if err == nil && c.change.Action == workflowapi.Retry && !c.change.GiveUp {
		var refusals []workflows.Result
		refusals, err = app.RetryRefusals(ctx, instances)
		for _, r := range refusals {
			c.Status.Linef(c.IOStreams.ErrOut, cmdutil.Warning, "%s", printable.Line(r.ID+" would be refused: "+r.Skipped))
		}
	}
	c.Status.Info("Dry run: %d workflow instance(s) selected, nothing changed", len(instances))
	return err
}

func (c *changer) changeNamed(ctx context.Context, app *workflows.App, ids []string) error {
	if c.change.Action == workflowapi.Purge {
		c.Status.Info("%s %d workflow instance(s)", c.doing, len(ids))
	}
	var errs []error
	for _, id := range ids {
		switch r := app.Apply(ctx, c.change, id); {
		case r.Err == nil:
			c.report(r, "")
		case len(ids) == 1 || ctx.Err() != nil:
			return errors.Join(append(errs, r.Err)...)
		default:
			errs = append(errs, fmt.Errorf("%s: %w", id, r.Err))
		}
	}
	return errors.Join(errs...)
}

func (c *changer) changeSelected(ctx context.Context, app *workflows.App, instances []workflowapi.Instance) error {
	c.Status.Info("%s %d workflow instance(s)", c.doing, len(instances))
	var count, failed int
	err := app.ApplyAll(ctx, c.change, instances, func(r workflows.Result) {
		count++
		if r.Err != nil {
			failed++
		}
		c.report(r, fmt.Sprintf(" (%d of %d)", count, len(instances)))
	})
	switch {
	case err != nil:
		return fmt.Errorf("stopped after %d of %d instances: %w", count, len(instances), err)
	case failed > 0:
		return fmt.Errorf("%s has failed for %d of %d instances", c.change.Action, failed, len(instances))
	}
	return nil
}

func (c *changer) report(r workflows.Result, progress string) {
	if r.Hint != "" && !slices.Contains(c.hints, r.Hint) {
		c.hints = append(c.hints, r.Hint)
	}
	switch {
	case r.Err != nil:
		c.Status.Failure("%s: %v%s", r.ID, r.Err, progress)
	case cmdutil.IsData(c.output):
		c.changes = append(c.changes, change{r.ID, r.NewID, r.Skipped})
	case r.Skipped != "":
		c.Status.Info("Skipped workflow '%s': %s%s", r.ID, printable.Line(r.Skipped), progress)
	default:
		c.Status.Success("%s%s", c.done(r), progress)
	}
}

// withID returns a function for changer.done that puts the id into format.
func withID(format string) func(workflows.Result) string {
	return func(r workflows.Result) string { return fmt.Sprintf(format, r.ID) }
}
