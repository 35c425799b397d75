// Package testcmd implements "dapr test" and its subcommands.
package testcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

type options struct {
	*cmdutil.Factory

	world     testworld.Options
	runFile   string
	answers   string
	startTime string
	// own describes the sidecar of the command, and ownFlags has the flags that were given for it.
	own      runner.RunOptions
	ownFlags []string
}

// NewCmdTest returns the command "dapr test".
func NewCmdTest(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "test [flags] -- COMMAND [ARG]...",
		Short: "Run tests against apps in an isolated environment with virtual time",
		Long: `Start apps and their sidecars with their own broker, stores, scheduler and ports, wait
until all are ready, run COMMAND, and stop everything. The exit code is that of COMMAND.

State stores, brokers, locks and configuration stores are replaced by empty local ones.
Bindings, models, HTTPEndpoints and MCP servers are replaced by mocks, whose answers COMMAND
sets. A call without an answer fails, and so does the invocation of a URL. --real keeps the
real one. Secret stores, and bindings that reach no server, such as cron, are real. --mock
replaces an app, or such a binding. --record keeps the real responses of models, MCP servers
and HTTPEndpoints in files, and --replay serves them without keys or a network.

COMMAND has a sidecar of its own, in DAPR_HTTP_PORT and DAPR_GRPC_PORT. The sidecar of
an app such as shop is in DAPR_TEST_HTTP_SHOP and DAPR_TEST_GRPC_SHOP. Commands such as
"dapr invoke" and "dapr state" see the apps of the test run.

COMMAND can advance virtual time, wait until the apps are idle, read the recorded events
and calls, reset the data and inject faults: with the subcommands, or over HTTP at
DAPR_TEST_URL with the bearer token in DAPR_TEST_TOKEN. Virtual time does not change the
clock of the apps themselves.

Test files that run in parallel each need an environment of their own. They get one with
POST /environments, or with "dapr test up", which also works without this command.`,
		Example: `  # Test the apps of the file dapr.yaml in this directory
  dapr test -f . -- npm test

  # Give tests one sidecar
  dapr test --app-id shop -- go test ./...

  # Record the responses of a model once, and replay them in CI
  dapr test -f . --record recordings -- pytest
  dapr test -f . --replay recordings -- pytest`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return cmdutil.FlagErrorf(`the command of the tests is missing, as in "dapr test -f . -- npm test"`)
			case cmd.ArgsLenAtDash() != 0:
				return cmdutil.FlagErrorf(`%q is no subcommand; write -- before the command of the tests`, args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := opts.complete(cmd); err != nil {
				return err
			}
			opts.world.Command = args
			return opts.run(cmd.Context())
		},
	}
	opts.define(cmd)
	cmd.AddCommand(newCmdInit(f), newCmdUp(f), newCmdDown(f))
	cmd.AddCommand(subcommands(f)...)
	return cmd
}

// define adds the flags that describe an environment.
func (opts *options) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&opts.runFile, "run-file", "f", "", "Start the apps of this run file: a file, or a directory that has a dapr.yaml")
	flags.StringVarP(&opts.own.AppID, "app-id", "a", "test", "App ID of the command; with the ID of an app in the run file, the command shares that app's sidecar")
	flags.IntVarP(&opts.own.AppPort, "app-port", "p", -1, "Port that the command listens on; 0 is a free one, which it gets in APP_PORT; -1 is none")
	cmdutil.EnumVar(cmd, &opts.own.AppProtocol, "app-protocol", "P", "http", "Protocol of that port", runner.AppProtocols()...)
	flags.StringVarP(&opts.own.Config, "config", "c", "", "File with the Configuration of the command's sidecar (default: that of the first app, or ~/.dapr/config.yaml)")
	spelling.PathsVar(flags, &opts.own.ResourcesPaths, "resources-path", "Directory with the resources of the command's sidecar; repeatable (default: those of the first app, or ~/.dapr/components)")
	flags.StringSliceVar(&opts.world.Real, "real", nil, "Name of a resource that is not replaced, mocked, recorded or replayed, or a URL that apps may invoke; repeatable")
	flags.StringSliceVar(&opts.world.Mock, "mock", nil, "Name of an app, an HTTPEndpoint, a binding, a conversation component or an MCPServer that is replaced by a mock; repeatable")
	flags.StringVar(&opts.answers, "answers", "", "File with a list of answers for mocks, set before the apps start; everything that it names is mocked")
	flags.StringVar(&opts.world.Record, "record", "", "Directory in which to keep the real responses of models, MCP servers and HTTPEndpoints")
	flags.StringVar(&opts.world.Replay, "replay", "", "Directory that --record has written; its responses replace calls to models, MCP servers and HTTPEndpoints")
	flags.BoolVar(&opts.world.Keep, "keep", false, `Keep the data and the logs, for "dapr dashboard --kept"`)
	flags.BoolVar(&opts.world.SkipTime, "skip-time", false, "Advance virtual time while a client waits for a workflow and no activity runs")
	flags.StringVar(&opts.startTime, "start-time", "", "Virtual time at which the environment starts, such as 2030-01-31T09:00:00Z; it may be in the past (default: now)")
	flags.BoolVar(&opts.world.FixedAppPorts, "fixed-app-ports", false, "Keep each appPort of the run file, for apps that do not read APP_PORT")
	flags.DurationVar(&opts.world.StartTimeout, "start-timeout", testworld.DefaultStartTimeout, "Timeout for the apps to become ready")
	flags.IntVar(&opts.world.MaxEnvironments, "max-environments", testworld.DefaultMaxEnvironments, "Number of additional environments that tests can use at the same time; more requests wait")
	cmdutil.CommandLineOnly(flags, "real") // a forgotten variable must not lead a test to a real database
	cmdutil.CommandLineOnly(flags, "record")
}

// complete checks these flags.
func (opts *options) complete(cmd *cobra.Command) error {
	if opts.world.StartTimeout <= 0 {
		return cmdutil.FlagErrorf("--start-timeout %s must be more than 0", opts.world.StartTimeout)
	}
	if opts.startTime != "" {
		if err := opts.world.StartTime.UnmarshalText([]byte(opts.startTime)); err != nil {
			return cmdutil.FlagErrorf("--start-time %q is not a time in RFC 3339 with its zone, such as 2030-01-31T09:00:00Z", opts.startTime)
		}
	}
	if opts.world.MaxEnvironments < 1 {
		return cmdutil.FlagErrorf("--max-environments %d must be 1 or more", opts.world.MaxEnvironments)
	}
	for _, name := range []string{"record", "replay", "answers"} {
		if flag := cmd.Flag(name); flag.Changed && flag.Value.String() == "" { // an unset variable must not lead to the real servers
			return cmdutil.FlagErrorf("--%s needs a path", name)
		}
	}
	if opts.world.Record != "" && opts.world.Replay != "" {
		return cmdutil.FlagErrorf("--record contradicts --replay: leave out one of them")
	}
	if opts.answers != "" {
		if err := opts.world.ReadAnswers(opts.answers); err != nil {
			return fmt.Errorf("--answers: %w", err)
		}
	}
	opts.own.FreeAppPort = opts.own.AppPort == 0
	opts.ownFlags = slices.DeleteFunc([]string{"app-port", "app-protocol", "config", "resources-path"}, func(name string) bool { return !cmd.Flags().Changed(name) })
	// The directory of another environment has neither the runtime nor the user's components.
	if outer := testworld.OuterPath(opts.Env); outer != "" && (opts.RuntimePath == "" || opts.RuntimePath == opts.Env.Get("DAPR_RUNTIME_PATH")) {
		opts.RuntimePath = outer
	}
	return nil
}

// line returns a function that prints a status line. The standard output belongs to the command.
func (opts *options) line(kind cmdutil.Status) func(string, ...any) {
	return func(format string, args ...any) { opts.Status.Linef(opts.IOStreams.ErrOut, kind, format, args...) }
}

// throughPipe hides from package exec that a writer is a file.
type throughPipe struct{ io.Writer }

func (opts *options) run(ctx context.Context) error {
	o := &opts.world
	o.Info, o.Warn = opts.line(cmdutil.Info), opts.line(cmdutil.Warning)
	var err error
	if o.Apps, err = opts.apps(ctx); err != nil {
		return err
	}
	own := slices.IndexFunc(o.Apps, func(app runner.RunOptions) bool { return app.AppID == opts.own.AppID })
	if _, _, err := lookpath.Find("", o.Apps[own].Env, o.Command[0]); err != nil {
		return fmt.Errorf("the command %q cannot be run: %w", o.Command[0], errors.Unwrap(err))
	}
	o.AppID, o.Env, o.Signals = opts.own.AppID, opts.Env, opts.TakeSignals()
	o.In, _ = opts.IOStreams.In.(*os.File)
	o.Out, o.Err = opts.IOStreams.Out, opts.IOStreams.ErrOut
	// The command is in a process group of its own. The system stops it if it reads or sets up the terminal.
	if opts.IOStreams.IsStdinTTY() {
		o.In = nil
	}
	if opts.IOStreams.IsStdoutTTY() {
		o.Out = throughPipe{o.Out}
	}
	if opts.IOStreams.IsStderrTTY() {
		o.Err = throughPipe{o.Err}
	}

	begun := time.Now()
	result, err := testworld.Run(context.WithoutCancel(ctx), o)
	opts.printResult(result)
	switch {
	case err != nil, result.Interrupted:
		return &cmdutil.ExitError{Code: max(result.Code, 1), Err: err}
	case result.Code != 0:
		return &cmdutil.ExitError{Code: result.Code, Err: fmt.Errorf("the command exited with code %d", result.Code)}
	}
	opts.line(cmdutil.Success)("Passed in %s", time.Since(begun).Round(time.Millisecond))
	return nil
}

func (opts *options) printResult(result testworld.Result) {
	for _, s := range result.Report {
		text := printable.Sprintf("%s:", s.Title)
		for _, line := range s.Lines {
			text += printable.Sprintf("\n  %s", line)
		}
		opts.world.Info("%s", printable.Lines(text))
	}
	if result.Kept != "" {
		opts.printKept(result.Kept)
	}
}

func (opts *options) printKept(dir string) {
	opts.world.Info("The data is kept. To see it: dapr dashboard --kept --runtime-path %s", dir)
}

// apps returns the apps of the run file and that of the command, as "dapr run" would start them.
func (opts *options) apps(ctx context.Context) ([]runner.RunOptions, error) {
	l, err := opts.Layout()
	if err != nil {
		return nil, err
	}
	opts.Env = append(slices.Clone(opts.Env), testworld.OuterPathEnv+"="+filepath.Dir(l.Root))
	executable, err := opts.Executable()
	if err != nil {
		return nil, err
	}
	daprd, err := opts.Daprd(ctx, l, opts.world.Info) // first, because it may install the default components
	if err != nil {
		return nil, err
	}
	apps, err := opts.fileApps(l)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(apps, func(app runner.RunOptions) bool { return app.AppID == opts.own.AppID }) {
		own, err := opts.ownApp(l, apps)
		if err != nil {
			return nil, err
		}
		apps = append(apps, own)
	} else if len(opts.ownFlags) > 0 {
		return nil, cmdutil.FlagErrorf("the run file describes the app %s: leave out --%s, or choose another --app-id", opts.own.AppID, opts.ownFlags[0])
	}
	for i := range apps {
		app := &apps[i]
		app.Watchdog = []string{executable, cmdutil.WatchdogCommand}
		app.Daprd = daprd
		app.Inherit(opts.Env)
	}
	return apps, nil
}

// ownApp returns the sidecar of the command. What its flags leave out, it takes from the first app.
func (opts *options) ownApp(l layout.Layout, apps []runner.RunOptions) (own runner.RunOptions, err error) {
	own = opts.own
	own.Layout = l
	if own.Config != "" { // the sidecar may run in the directory of the app
		if own.Config, err = filepath.Abs(own.Config); err != nil {
			return own, err
		}
	}
	if len(apps) > 0 {
		first := apps[0]
		if own.Config = cmp.Or(own.Config, first.Config); len(own.ResourcesPaths) == 0 {
			// The resources may name relative paths and variables. The command does not get these: one may lead to a database.
			own.ResourcesPaths, own.Dir = first.ResourcesPaths, first.ComponentDir()
			own.Isolation.Env = slices.DeleteFunc(slices.Clone(first.Env), func(entry string) bool {
				return strings.HasPrefix(entry, "DAPR_") || strings.HasPrefix(entry, "APP_API_TOKEN=")
			})
		}
	}
	err = own.Complete()
	return own, err
}

func (opts *options) fileApps(l layout.Layout) (apps []runner.RunOptions, err error) {
	if opts.runFile == "" {
		return nil, nil
	}
	file, err := opts.RunFile(opts.runFile).Read(func(app *runfile.App) error {
		app.Layout = l
		if slices.Contains(opts.world.Mock, app.AppID) { // its program need not be installed
			app.Command, app.FreeAppPort = nil, true
		}
		return app.Complete()
	})
	if file != nil {
		for _, w := range file.Warnings {
			opts.world.Warn("%s", w)
		}
		distinct, replicated := file.WithoutReplicas()
		if len(replicated) > 0 && err == nil {
			opts.world.Info("A test runs only the first replica of %s", strings.Join(replicated, ", "))
		}
		for _, app := range distinct {
			app.Isolation.RunFile = file.Path
			apps = append(apps, app.RunOptions)
		}
	}
	return apps, err
}
