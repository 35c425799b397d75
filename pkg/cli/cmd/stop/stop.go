// Package stop implements "dapr stop".
package stop

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

type stopOptions struct {
	*cmdutil.Factory

	appIDs    []string
	namespace sidecarapi.Namespace
	runFile   string
	all       bool
	output    string
	session   string
	// clusterNamespace is --namespace if it is given, for --session.
	clusterNamespace string
	// stopped has the apps that --output prints.
	stopped []string
}

// NewCmdStop returns the command "dapr stop".
func NewCmdStop(f *cmdutil.Factory) *cobra.Command {
	opts := &stopOptions{Factory: f}
	var appID string
	cmd := &cobra.Command{
		Use:   "stop [flags] [APP-ID]...",
		Short: "Stop apps and their sidecars",
		Long: `Stop apps that "dapr run" started on this machine, with their sidecars, and wait until
all their processes have ended. If an app cannot be stopped, an error is printed and
the exit code is still 0.

An app gets no new events and calls, and has 5 seconds to finish the running ones.
Then it is asked to end, and killed if it still runs after another 4 seconds.

With --run-file, stop all apps that "dapr run --run-file" started from this file.

With --all, stop all apps and sidecars that "dapr list" shows. If one cannot be stopped,
the exit code is 1.

With --kubernetes, stop the apps of a run file in a cluster. This deletes the objects
in the files .dapr/deploy/deployment.yaml and service.yaml in the directory of each app.
They are in the namespace of the last run, unless the command line has --namespace.

With --kubernetes and --session, end a session of "dapr run --join", whoever started it:
on the given apps, or on all apps of the namespace. The default namespace is then that of
the kubeconfig's context.`,
		Example: `  dapr stop --app-id nodeapp
  dapr stop nodeapp pythonapp
  dapr stop --all

  # Stop the apps of the run file dapr.yaml in the current directory
  dapr stop --run-file .

  # Stop the apps of a run file in the current cluster
  dapr stop --kubernetes --run-file dapr.yaml

  # End a session that somebody has left open
  dapr stop --kubernetes --session cart-fix`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.appIDs, opts.namespace = args, cmdutil.MachineNamespace(cmd)
			if opts.all { // The project of the working directory does not limit it.
				opts.namespace.Only = cmdutil.Typed(cmd.Flag("namespace"))
			}
			if cmd.Flags().Changed("namespace") {
				opts.clusterNamespace = opts.namespace.Name
			}
			if appID != "" && !slices.Contains(args, appID) {
				opts.appIDs = append([]string{appID}, args...)
			}
			if err := opts.check(); err != nil {
				return err
			}
			if err := stopRun(cmd.Context(), opts); err != nil || !cmdutil.IsData(opts.output) {
				return err
			}
			return cmdutil.WriteData(f.IOStreams.Out, opts.output, map[string][]string{"stopped": append([]string{}, opts.stopped...)})
		},
		ValidArgsFunction: cmdutil.CompleteAppIDs(f),
	}
	flags := cmd.Flags()
	flags.StringVarP(&appID, "app-id", "a", "", "ID of the app")
	flags.StringVarP(&opts.runFile, "run-file", "f", "", "Stop the apps of this run file: a file, a directory that has a dapr.yaml, or - for standard input")
	cmdutil.KubernetesFlag(flags, f, "Stop the apps of a run file, or a session, in a Kubernetes cluster")
	flags.StringVar(&opts.session, "session", "", "With -k: end this session of \"dapr run --join\"")
	flags.StringP("namespace", "n", "default", "Namespace of the apps that are named by ID, or that run in a cluster")
	flags.BoolVar(&opts.all, "all", false, "Stop all apps on this machine")
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	// Users set DAPR_ALL, DAPR_OUTPUT and DAPR_SESSION for other commands.
	cmdutil.CommandLineOnly(flags, "all")
	cmdutil.CommandLineOnly(flags, "output")
	cmdutil.CommandLineOnly(flags, "session")
	cmdutil.ClusterFlags(cmd, f)
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	return cmd
}

// check returns an error if the flags do not name exactly what to stop.
func (opts *stopOptions) check() error {
	switch {
	case opts.session != "":
		return opts.checkSession()
	case opts.namespace.Only && !opts.Kubernetes && (opts.all || opts.runFile != ""):
		return cmdutil.FlagErrorf("--namespace is only for the ids of apps: --all and --run-file stop apps in every namespace")
	case opts.all && opts.Kubernetes:
		return cmdutil.FlagErrorf("--all works only on this machine; in a cluster, name the apps with --run-file")
	case opts.all && (opts.runFile != "" || len(opts.appIDs) > 0):
		return cmdutil.FlagErrorf("--all stops all apps: leave out --run-file and the ids of apps")
	case opts.all:
	case opts.runFile != "" && len(opts.appIDs) > 0:
		return cmdutil.FlagErrorf("--run-file stops all apps in the file: leave out %s", strings.Join(opts.appIDs, ", "))
	case opts.Kubernetes && opts.runFile == "":
		return cmdutil.FlagErrorf("--kubernetes needs --run-file, the file that names the apps; to stop your own Deployment, use \"kubectl scale deployment NAME --replicas=0\"")
	case opts.runFile == "" && len(opts.appIDs) == 0:
		return cmdutil.FlagErrorf("the id of the app is missing: use \"dapr stop APP-ID\"; \"dapr list\" shows the running apps")
	}
	return nil
}

func stopRun(ctx context.Context, opts *stopOptions) error {
	if opts.session != "" {
		return endSession(ctx, opts)
	}
	if opts.Kubernetes {
		return clusterRun(ctx, opts)
	}
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	if opts.all {
		return stopAll(ctx, opts, l)
	}
	if opts.runFile != "" {
		return stopFile(ctx, opts, l)
	}
	for _, id := range opts.appIDs {
		if err := apps.Stop(ctx, l, opts.namespace, id); err != nil {
			opts.Status.Failure("failed to stop app id %s: %v", id, err)
			continue
		}
		opts.noteStopped(id)
	}
	return nil
}

// noteStopped prints that apps have stopped, or keeps them for --output.
func (opts *stopOptions) noteStopped(ids ...string) {
	if cmdutil.IsData(opts.output) {
		opts.stopped = append(opts.stopped, ids...)
		return
	}
	for _, id := range ids {
		opts.Status.Success("app stopped successfully: %s", id)
	}
}

// info prints a status line, unless the output is for programs.
func (opts *stopOptions) info(format string, args ...any) {
	if !cmdutil.IsData(opts.output) {
		opts.Status.Info(format, args...)
	}
}

func stopAll(ctx context.Context, opts *stopOptions, l layout.Layout) error {
	stopped, err := apps.StopAll(ctx, l)
	if err != nil {
		return fmt.Errorf("stop all apps: %w", err)
	}
	if len(stopped) == 0 {
		opts.info("No app runs on this machine")
	}
	opts.noteStopped(stopped...)
	return nil
}

// stopFile stops the apps of a run file on this machine. The file may have changed since the apps
// started, or be gone.
func stopFile(ctx context.Context, opts *stopOptions, l layout.Layout) error {
	source := opts.RunFile(opts.runFile)
	path, err := source.AbsolutePath()
	if err != nil {
		return err
	}
	var ids []string
	if path == apps.StandardInput {
		file, err := source.Read(nil)
		if err != nil {
			return err
		}
		for _, app := range file.Apps {
			ids = append(ids, app.AppID)
		}
	}
	stopped, err := apps.StopFile(ctx, l, path, ids)
	if err != nil {
		opts.Status.Failure("failed to stop the apps of %s: %v", opts.runFile, err)
		return nil
	}
	opts.noteStopped(stopped...)
	return nil
}
