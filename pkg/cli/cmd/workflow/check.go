package workflow

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/workflowcheck"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

type checkOptions struct {
	*options
	query              workflowapi.Query
	from, save, output string
	resources          []string
	world              testworld.Options
	turnTimeout        time.Duration
	strict             bool
}

func newCmdCheck(shared *options) *cobra.Command {
	opts := &checkOptions{options: shared}
	cmd := &cobra.Command{
		Use:   "check [flags] -- COMMAND [ARG]...",
		Short: "Find the instances that new code would break",
		Long: `Start COMMAND, the new code of an app, and replay the histories of the app's unfinished
instances against it. The exit code is 1 if an instance would break. A successful check
covers only the code paths that these instances have taken.

The check compares each step's kind, name, input and target app. If a recorded input now
belongs to another step, the instance would break. Any other changed input is a warning,
which fails the check with --strict. COMMAND is started at least twice, one process after
the other, and code whose responses differ is reported as not deterministic.

The instances are only read, and no activity runs. COMMAND gets a sidecar of its own, whose
stores and brokers are empty local ones. It has no other components. A file that COMMAND
reads from a binary store, such as a large payload, is first copied from the app's store,
which is never changed. COMMAND is started again after it has hung or crashed.

--save writes the histories to a directory, also without a COMMAND. With one, it adds the
files that COMMAND reads from binary stores. --from checks all histories in such a
directory, and needs no running app.`,
		Example: `  dapr workflow check --app-id shop -- npm start
  dapr workflow check --kubernetes --app-id shop --save histories
  dapr workflow check --from histories -- npm start`,
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.world.Command = args
			if err := opts.validate(cmd); err != nil {
				return err
			}
			ctx := cmd.Context()
			if opts.from != "" {
				source, err := workflowcheck.FromFolder(opts.from, opts.appID, opts.query)
				if err != nil {
					return err
				}
				return opts.run(ctx, source)
			}
			return opts.runOnApp(ctx)
		},
	}
	opts.filterFlags(cmd, &opts.query)
	flags := cmd.Flags()
	flags.IntVar(&opts.query.Limit, "limit", 0, "Only this many of the newest instances, or 0 for all")
	flags.BoolVar(&opts.strict, "strict", false, "Also fail if the input or target app of a step has changed")
	flags.StringVar(&opts.from, "from", "", "Check the histories in this directory")
	flags.StringVar(&opts.save, "save", "", "Write the histories, with the app's data, to this directory")
	spelling.PathsVar(flags, &opts.resources, "resources-path", "Directory with the components that the command expects; repeatable (default: ~/.dapr/components)")
	flags.StringSliceVar(&opts.world.Real, "real", nil, "Name of a secret store that the command may read; repeatable")
	flags.DurationVar(&opts.world.StartTimeout, "start-timeout", testworld.DefaultStartTimeout, "Timeout for the command to connect its worker")
	flags.DurationVar(&opts.turnTimeout, "turn-timeout", workflowcheck.DefaultTurnTimeout, "Timeout for the worker to respond to one turn")
	for _, name := range []string{"limit", "from", "save", "real", "strict"} { // a forgotten variable must not change what a pass means
		cmdutil.CommandLineOnly(flags, name)
	}
	cmdutil.OutputFlag(cmd, &opts.output, "table", "table", "json", "yaml")
	return cmd
}

func (opts *checkOptions) validate(cmd *cobra.Command) error {
	command, given := opts.world.Command, cmd.Flags().Changed
	switch {
	case given("from") && opts.from == "", given("save") && opts.save == "":
		return cmdutil.FlagErrorf("--from and --save need the name of a directory")
	case opts.from != "" && (opts.save != "" || given("kubernetes")):
		return cmdutil.FlagErrorf("--from reads no running app: leave out --save and --kubernetes")
	case opts.query.Limit < 0:
		return cmdutil.FlagErrorf("--limit is %d, but must be 1 or more, or 0 for all instances", opts.query.Limit)
	case opts.world.StartTimeout <= 0 || opts.turnTimeout <= 0:
		return cmdutil.FlagErrorf("--start-timeout and --turn-timeout must be more than 0")
	case len(command) == 0 && opts.save != "" && cmd.ArgsLenAtDash() < 0:
		return nil
	case len(command) == 0 || cmd.ArgsLenAtDash() != 0:
		return cmdutil.FlagErrorf(`write the command of the new code after --, as in "dapr workflow check -- npm start"`)
	}
	if _, err := exec.LookPath(command[0]); err != nil {
		return fmt.Errorf("the command %q cannot be run: %w", command[0], errors.Unwrap(err))
	}
	return nil
}

// line returns a function that prints a status line. The standard output belongs to the report.
func (opts *checkOptions) line(kind cmdutil.Status) func(string, ...any) {
	return func(format string, args ...any) { opts.Status.Linef(opts.IOStreams.ErrOut, kind, format, args...) }
}

// runOnApp checks or saves the instances of a running app.
func (opts *checkOptions) runOnApp(ctx context.Context) error {
	sidecars, err := opts.findSidecars(ctx)
	if err != nil {
		return err
	}
	app, err := workflows.Open(ctx, sidecars, opts.namespace)
	if err != nil {
		return err
	}
	defer app.Close()
	source, err := workflowcheck.FromApp(ctx, app, opts.query)
	if err != nil {
		return err
	}
	if len(opts.world.Command) == 0 {
		return opts.run(ctx, source)
	}
	appStores, err := stores.Open(ctx, sidecars)
	if err != nil {
		return err
	}
	defer appStores.Close()
	source.Files = workflowcheck.FilesOfApp(ctx, appStores)
	if opts.save != "" {
		source.Files = source.Files.SavingIn(opts.save, source.AppID)
	}
	return opts.run(ctx, source)
}

func (opts *checkOptions) run(ctx context.Context, source workflowcheck.Source) (err error) {
	warn := opts.line(cmdutil.Warning)
	if opts.save != "" {
		saved, err := workflowcheck.Save(ctx, source, opts.save, warn)
		if err != nil {
			return err
		}
		warn("Saved %d instance(s) in %s. The files hold the app's data, such as inputs and results: share them only as you would its database", saved, opts.save)
	}
	if len(opts.world.Command) == 0 {
		return nil
	}
	report := workflowcheck.Report{AppID: source.AppID, Findings: []workflowcheck.Finding{}}
	if len(source.Instances) > 0 {
		if report, err = opts.replay(ctx, source); err != nil {
			return err
		}
	}
	if cmdutil.IsData(opts.output) {
		err = cmdutil.WriteData(opts.IOStreams.Out, opts.output, report)
	} else {
		err = report.Write(opts.IOStreams.Out)
	}
	switch {
	case err != nil:
		return err
	case report.Failed > 0:
		return fmt.Errorf("%d of %d instance(s) of %s did not pass", report.Failed, report.Checked, source.AppID)
	case report.Checked == 0:
		warn("Nothing was checked: %s has no unfinished instance, or none that matches the filters", source.AppID)
	case report.Warned > 0:
		warn("The new code fits %d of %d instance(s) of %s, %d of them with a warning, which --strict counts as a failure", report.Checked, report.Checked, source.AppID, report.Warned)
	default:
		opts.line(cmdutil.Success)("The new code fits %d of %d instance(s) of %s", report.Checked, report.Checked, source.AppID)
	}
	return nil
}

// replay runs the check against the command.
func (opts *checkOptions) replay(ctx context.Context, source workflowcheck.Source) (workflowcheck.Report, error) {
	world := opts.world
	world.Info = opts.line(cmdutil.Info)
	world.Warn = opts.line(cmdutil.Warning)
	world.Signals = opts.TakeSignals()
	sealed := workflowcheck.Sealed{Factory: opts.Factory, World: world, Resources: opts.resources, TurnTimeout: opts.turnTimeout, Strict: opts.strict}
	return sealed.Check(context.WithoutCancel(ctx), source)
}
