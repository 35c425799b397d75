// Package run implements "dapr run".
package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/digest"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

type runOptions struct {
	*cmdutil.Factory

	run            runner.RunOptions
	componentsPath string
	runFile        string
	kubernetes     bool
	// namespace is the namespace of the apps with --kubernetes.
	namespace string
	join      joinOptions
	// only has the IDs of the run file's apps that are selected to run. Empty means all.
	only []string
	// detach starts a second "dapr run" in the background. That process gets arguments, and has
	// inBackground set.
	detach, inBackground bool
	arguments            []string
	// background is the output of a "dapr run" in the background, or nil.
	background *runner.Background
	// fullLog reports whether the user requested more of the sidecar's log than its warnings.
	fullLog bool
	// terminal is the id of the app that gets the terminal, or "".
	terminal string
	// rawApp leaves the output of the apps as it is.
	rawApp bool
	// localRedis allows the embedded Redis.
	localRedis bool
	// dashboard starts the dashboard with the apps. If dashboardGiven is set, it overrides the run file.
	dashboard, dashboardGiven bool
	// warnings name the deprecated flags that were given.
	warnings []string
}

// NewCmdRun returns the command "dapr run".
func NewCmdRun(f *cmdutil.Factory) *cobra.Command { return newCmd(f, runRun) }

// newCmd returns the command with a function that gets the parsed options.
func newCmd(f *cmdutil.Factory, run func(context.Context, *runOptions) error) *cobra.Command {
	opts := &runOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "run [flags] [-- COMMAND [ARG]...]",
		Short: "Run an app with its sidecar, or all apps of a run file",
		Long: `Run an app with its sidecar until one of them ends or you press Ctrl-C. Without a
COMMAND, only the sidecar runs. The exit code is the exit code of the app.

The sidecar starts first, then the app. The app gets the ports of the sidecar in the
variables DAPR_HTTP_PORT and DAPR_GRPC_PORT, and its own ID and port in APP_ID and
APP_PORT. Free ports are used unless you choose them.

On a terminal, you see the output of the app, and only warnings and errors of the
sidecar. With --log-level or --enable-api-logging, you see the whole log of the sidecar.
"dapr logs" shows it too. Each warning, refused request and failed workflow appears once,
also with a run file, and its repeats are summed up. --log-level error hides them.

The sidecar accepts connections only from this machine, unless you choose other
addresses with --dapr-listen-addresses. On Linux, it also refuses other users.

At the end, the app gets no new events and calls, and has 5 seconds to finish the
running ones. Then the app and all processes that it started are asked to end, and the
sidecar after them. The app is killed if it still runs after another 4 seconds, and the
sidecar a second later; a second Ctrl-C kills them at once. An app that is stopped or
killed in this way has not failed, and the exit code is 0.

With --run-file, run all apps of a run file, each with its sidecar. They start in the
order of the file and are stopped in reverse order. If one cannot start, the others are
stopped. If one ends later, the others continue. The exit code is 1 if one has failed.
The page "Self-hosted reference" in the documentation lists all fields of the file.

With --run-file and the IDs of apps, run only these, for example one that has ended while
the others keep running. The apps that they depend on are neither started nor awaited.

With --terminal, one app gets a terminal for a debugger such as pdb. That app also
receives Ctrl-C. If this ends the app, or you press Ctrl-C twice within 2 seconds, all
apps are stopped.

With --detach, the apps run in the background, also after you close the terminal. The
command returns when they can be called. If one fails before that, all are stopped, and
you see its last lines. If one is not ready a minute after it has started, and is not
building, the command fails, but the apps keep running. Use "dapr logs" and "dapr stop"
after that.

With --kubernetes, run the apps of a run file in a cluster. Each app runs in a
Deployment with its containerImage and a sidecar; the manifests are written to
.dapr/deploy in the directory of the app. The namespace is "default", unless the command
line has --namespace. When you press Ctrl-C, an image cannot be pulled, or all pods are
gone, everything that was created is deleted.

With --join, the app runs on this machine and uses the sidecars of the same app ID in a
cluster. Its state, secrets, events and calls are the cluster's, so writes are real. Calls
and events with the baggage dapr-session=NAME come to this machine, and all others stay
with the pods, unless you use --take all. An app that is not deployed gets a sidecar for
the duration of the session; --config then names its Configuration. Only one app of a run
file can join, and its sidecar settings are ignored. The namespace must opt in: see the
page "Joining a cluster" in the documentation.`,
		Example: `  # Run a Node.js app that listens on port 3000
  dapr run --app-id nodeapp --app-port 3000 -- node app.js

  # Run an app that listens on no port
  dapr run --app-id pythonapp -- python3 app.py

  # Restart it when a file changes, except for its own output
  dapr run --app-id pythonapp --watch . --watch-ignore '*.log' -- python3 app.py

  # Use components from a directory
  dapr run --app-id nodeapp --app-port 3000 --resources-path ./components -- node app.js

  # Run only a sidecar, for an app that you start in a debugger
  dapr run --app-id nodeapp --app-port 3000 --dapr-http-port 3500

  # Run all apps of the file dapr.yaml in this directory
  dapr run --run-file .

  # Run only one of them
  dapr run --run-file . nodeapp

  # Run all of them, and debug one
  dapr run --run-file . --terminal pythonapp

  # Run them in the background
  dapr run --run-file . --detach
  dapr stop --run-file .

  # Run the apps of a run file in the current cluster
  dapr run --kubernetes --run-file dapr.yaml --namespace shop

  # Develop one app on this machine, among the other apps of the current cluster
  dapr run --join --session cart-fix --app-id shop --app-port 3000 -- npm start`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.run.Command = args
			opts.run.Env = f.Env
			opts.run.LogAsJSON = f.LogAsJSON
			opts.run.Sidecar = sidecarOptions(cmd.Flags())
			opts.run.NoLocalRedis = !opts.localRedis
			opts.fullLog = cmd.Flags().Changed("log-level") || opts.run.Sidecar.IsOn(sidecaroption.APILogging)
			opts.dashboardGiven = cmd.Flags().Changed(dashboardFlag)
			opts.arguments = arguments(cmd, args)
			if err := opts.checkJoin(cmd); err != nil {
				return err
			}
			opts.kubernetes = opts.kubernetes && !opts.join.on
			if err := cmp.Or(opts.checkTerminal(cmd), opts.chooseNamespace(cmd.Flag("namespace"))); err != nil {
				return err
			}
			switch {
			case strings.HasPrefix(opts.componentsPath, "-"):
				return errShorthand
			case opts.kubernetes && opts.detach:
				return cmdutil.FlagErrorf("--detach works only on this machine: leave out --kubernetes")
			case opts.kubernetes && opts.runFile == "":
				return cmdutil.FlagErrorf("--kubernetes needs --run-file, the file that names the apps; to add a sidecar to your own manifest, use \"dapr annotate -k\"")
			case opts.runFile == "" && len(opts.run.Watch) > 0 && len(args) == 0:
				return cmdutil.FlagErrorf("--watch restarts the app: give its command after --")
			case opts.runFile == "":
				opts.deprecated(cmd)
				opts.run.NoPlacement = cmd.Flags().Changed("placement-host-address") && strings.TrimSpace(opts.run.PlacementHostAddress) == ""
				opts.run.NoScheduler = cmd.Flags().Changed("scheduler-host-address") && strings.TrimSpace(opts.run.SchedulerHostAddress) == ""
			case cmd.ArgsLenAtDash() >= 0 && cmd.ArgsLenAtDash() < len(args):
				return cmdutil.FlagErrorf("the run file has the commands of the apps: leave out %q", strings.Join(args[cmd.ArgsLenAtDash():], " "))
			case !opts.kubernetes:
				opts.ignored(cmd)
			}
			if opts.runFile != "" {
				opts.only, opts.run.Command = args, nil
			}
			return run(cmd.Context(), opts)
		},
	}
	addFlags(cmd, opts)
	addSidecarFlags(cmd.Flags())
	addJoinFlags(cmd, &opts.join)
	cmdutil.ClusterFlags(cmd, f)
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		missing := (*pflag.ValueRequiredError)(nil)
		switch {
		case errors.As(err, &missing) && missing.GetFlag().Name == "components-path":
			return errShorthand
		case c.HasParent():
			return c.Parent().FlagErrorFunc()(c, err)
		}
		return err
	})
	return cmd
}

const rawAppFlag, watchIgnoreFlag = "raw-app-output", "watch-ignore"

func addFlags(cmd *cobra.Command, opts *runOptions) {
	o, flags := &opts.run, cmd.Flags()

	flags.StringVarP(&o.AppID, "app-id", "a", "", "ID of the app, which other apps use to call it (default: a generated ID)")
	flags.IntVarP(&o.AppPort, "app-port", "p", -1, "Port that the app listens on; -1 if it listens on none")
	cmdutil.EnumVar(cmd, &o.AppProtocol, "app-protocol", "P", "http", "Protocol of the app", runner.AppProtocols()...)
	flags.StringVar(&o.AppChannelAddress, "app-channel-address", "127.0.0.1", "Address that the app listens on")
	flags.BoolVar(&o.AppSSL, "app-ssl", false, "Deprecated: use --app-protocol https or grpcs")

	flags.IntVarP(&o.HTTPPort, "dapr-http-port", "H", -1, "Port of the sidecar's HTTP API; -1 chooses a free port")
	flags.IntVarP(&o.GRPCPort, "dapr-grpc-port", "G", -1, "Port of the sidecar's gRPC API; -1 chooses a free port")
	flags.IntVarP(&o.InternalGRPCPort, "dapr-internal-grpc-port", "I", -1, "Port for calls from other sidecars; -1 chooses a free port")
	flags.IntVarP(&o.MetricsPort, "metrics-port", "M", -1, "Port of the sidecar's metrics; -1 chooses a free port")
	flags.IntVar(&o.ProfilePort, "profile-port", -1, "Port of the profiling server; -1 chooses a free port")
	flags.StringVar(&o.ListenAddresses, "dapr-listen-addresses", "", "Addresses on which the sidecar listens, separated by commas (default: only this machine)")
	flags.StringVarP(&o.UnixDomainSocket, "unix-domain-socket", "u", "", "Directory for Unix domain sockets, which the APIs use instead of ports")

	flags.StringVarP(&o.Config, "config", "c", "", "File with the Configuration (default: ~/.dapr/config.yaml)")
	spelling.PathsVar(flags, &o.ResourcesPaths, "resources-path", "Directory with components and other resources; repeatable (default: ~/.dapr/components)")
	flags.StringVarP(&opts.componentsPath, "components-path", "d", "", "Deprecated: use --resources-path")
	flags.BoolVar(&opts.localRedis, "local-redis", true, "Start the embedded Redis if a component expects Redis on this machine and nothing listens there")
	flags.StringVar(&o.PlacementHostAddress, "placement-host-address", "", "Addresses of a placement service to use instead of the built-in one, separated by commas; empty turns actors off")
	flags.StringVar(&o.SchedulerHostAddress, "scheduler-host-address", "", "Addresses of a scheduler to use instead of the built-in one, separated by commas; empty turns jobs and reminders off")

	cmdutil.EnumVar(cmd, &o.LogLevel, "log-level", "", "info", "Lowest level of messages in the sidecar's log", runner.LogLevels()...)
	flags.BoolVar(&opts.rawApp, rawAppFlag, false, "Pass the output of the app through unchanged, without a prefix")
	spelling.PathsVar(flags, &o.Watch, "watch", "File or directory whose changes restart the app; repeatable")
	flags.StringSliceVar(&o.WatchIgnore, watchIgnoreFlag, nil, "Pattern of watched files to ignore, as in .gitignore; repeatable")
	flags.StringVar(&opts.terminal, terminalFlag, "", "ID of the app that gets the terminal, for example for a debugger")
	cmdutil.CommandLineOnly(flags, terminalFlag) // an id is of one project

	flags.StringVarP(&opts.runFile, "run-file", "f", "", "Run all apps of this run file: a file, a directory that has a dapr.yaml, or - for standard input")
	flags.BoolVar(&opts.dashboard, dashboardFlag, false, "Start the dashboard with the apps, on a free port, and print its address")
	cmdutil.CommandLineOnly(flags, dashboardFlag) // scripts may have DAPR_DASHBOARD for its URL
	flags.BoolVar(&opts.detach, "detach", false, "Run in the background, and return when the apps can be called")
	flags.BoolVar(&opts.inBackground, backgroundFlag, false, "")
	_ = flags.MarkHidden(backgroundFlag) // fails only for an undefined flag
	cmdutil.CommandLineOnly(flags, backgroundFlag)
	flags.BoolVarP(&opts.kubernetes, "kubernetes", "k", false, "Run the apps of a run file in a Kubernetes cluster")
}

// deprecated applies the values of deprecated flags and adds warnings about them.
func (opts *runOptions) deprecated(cmd *cobra.Command) {
	warn := func(flag, instead string) {
		opts.warnings = append(opts.warnings, fmt.Sprintf("--%s is deprecated: use %s", flag, instead))
	}
	if cmd.Flags().Changed("app-ssl") {
		warn("app-ssl", "--app-protocol https or grpcs")
	}
	if cmd.Flags().Changed("components-path") {
		warn("components-path", "--resources-path")
		if len(opts.run.ResourcesPaths) == 0 && opts.componentsPath != "" {
			opts.run.ResourcesPaths = []string{opts.componentsPath}
		}
	}
}

// ignored adds a warning about flags that have no effect with --run-file.
func (opts *runOptions) ignored(cmd *cobra.Command) {
	var given []string
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		forAllApps := slices.Contains([]string{"run-file", "detach", backgroundFlag, rawAppFlag, watchIgnoreFlag, terminalFlag, dashboardFlag}, f.Name)
		forJoin := isJoinFlag(f.Name) || opts.join.on && namesCluster(f.Name)
		if f.Changed && !forAllApps && !forJoin {
			given = append(given, "--"+f.Name)
		}
	})
	if len(given) > 0 {
		opts.warnings = append(opts.warnings, strings.Join(given, ", ")+" has no effect with --run-file: write it into the run file")
	}
}

// namesCluster reports whether a flag selects the cluster.
func namesCluster(flag string) bool {
	return flag == "kubernetes" || flag == "kubeconfig" || flag == "context" || flag == cmdutil.EnvironmentFlag
}

func runRun(ctx context.Context, opts *runOptions) error {
	if opts.detach {
		return detach(opts)
	}
	if opts.inBackground {
		opts.background = runner.NewBackground(opts.IOStreams.Out)
		opts.IOStreams.Out, opts.IOStreams.ErrOut = opts.background, opts.background
	}
	for _, w := range opts.warnings {
		opts.Status.Warning("%s", w)
	}
	if opts.dashboard && (opts.kubernetes || opts.join.on) {
		return cmdutil.FlagErrorf(`--dashboard shows only this machine: for a cluster, use "dapr dashboard -k"`)
	}
	if opts.kubernetes {
		return clusterRun(ctx, opts)
	}
	if opts.join.on {
		return joinRun(ctx, opts)
	}
	if l, err := opts.Layout(); err == nil { // the run reports the error
		if err := l.ProvideRegistry(); err != nil {
			return err
		}
	}
	if opts.runFile != "" {
		return fileRun(ctx, opts)
	}
	if err := opts.prepare(ctx); err != nil {
		return err
	}
	if err := opts.joinProject(); err != nil {
		return err
	}
	opts.hintAtRunFile()
	streams := opts.singleStreams()
	streams.Adviser = new(digest.Digest)
	stop := opts.serveDashboard(ctx, &streams, opts.run.Env)
	defer stop()
	return exit(runner.Run(context.WithoutCancel(ctx), opts.run, streams))
}

// singleStreams returns the streams of a run with one app, which reads the standard input.
func (opts *runOptions) singleStreams() runner.Streams {
	streams := opts.withInput(opts.streams())
	streams.OnlyWarnings = opts.IOStreams.IsStdoutTTY() && !opts.fullLog
	return streams
}

// streams returns the output streams of a run. From this call on, the run handles the signals.
func (opts *runOptions) streams() runner.Streams {
	s := runner.Streams{
		Out:        opts.IOStreams.Out,
		Err:        opts.IOStreams.ErrOut,
		Color:      opts.IOStreams.ColorEnabled(),
		Brief:      opts.IOStreams.IsStdoutTTY() && opts.background == nil,
		RawApp:     opts.rawApp,
		Background: opts.background,
		Signals:    opts.TakeSignals(),
		Report:     opts.Status,
	}
	if opts.background != nil {
		s.Out, s.Err = io.Discard, io.Discard // "dapr logs" has the output of the apps
	}
	return s
}

// exit turns the results of a run into the error of the command.
func exit(code int, err error) error {
	if code == 0 && err == nil {
		return nil
	}
	return &cmdutil.ExitError{Code: max(code, 1), Err: err}
}

// prepare sets the executables that a run starts.
func (opts *runOptions) prepare(ctx context.Context) error {
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	executable, err := opts.Executable()
	if err != nil {
		return err
	}
	opts.run.Layout = l
	opts.run.Watchdog = []string{executable, cmdutil.WatchdogCommand}
	opts.run.Daprd, err = opts.Daprd(ctx, l, opts.Status.Info)
	return err
}
