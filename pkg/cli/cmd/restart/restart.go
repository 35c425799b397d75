// Package restart implements "dapr restart".
package restart

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

type options struct {
	*cmdutil.Factory

	appID     string
	namespace sidecarapi.Namespace
	seconds   int
	output    string
}

// NewCmdRestart returns the command "dapr restart".
func NewCmdRestart(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "restart [flags] [APP-ID]...",
		Short: "Restart apps, and wait until they can be called",
		Long: `Restart apps that "dapr run" started on this machine: alone, from a run file, or in the
background. An app has 5 seconds to finish its running calls and events, and ends as with
"dapr stop". Then the same command starts with the same variables. The sidecar keeps
running with its ports, and so do the other apps of a run file.

The command returns when the app listens on its port, or has run for a second if it has
none. Several apps and replicas restart one after the other, and replicas that have ended
or crash come first. The first that fails ends the command with the exit code 1.

With --kubernetes, replace the pods of the app's Deployments and StatefulSets, as
"kubectl rollout restart" does, and wait until the new ones are ready.`,
		Example: `  dapr restart nodeapp

  # Replace the pods of an app in the current cluster
  dapr restart --kubernetes nodeapp --namespace shop`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && opts.appID != "" {
				args = []string{opts.appID}
			}
			switch {
			case len(args) == 0:
				return cmdutil.FlagErrorf(`the id of the app is missing: use "dapr restart APP-ID"; "dapr list" shows the running apps`)
			case opts.appID != "" && !slices.Contains(args, opts.appID):
				return cmdutil.FlagErrorf("give the apps either as arguments or with --app-id")
			}
			if err := cmdutil.CheckTimeout(opts.seconds); err != nil {
				return err
			}
			opts.namespace = cmdutil.MachineNamespace(cmd)
			return opts.run(cmd.Context(), args)
		},
		ValidArgsFunction: cmdutil.CompleteAppIDs(f),
	}
	flags := cmd.Flags()
	flags.StringVarP(&opts.appID, "app-id", "a", "", "ID of the app")
	cmdutil.KubernetesFlag(flags, f, "Restart an app in the current Kubernetes cluster")
	flags.StringP("namespace", "n", "default", "Namespace of the app")
	flags.IntVar(&opts.seconds, "timeout", int(apps.RestartTimeout.Seconds()), "Seconds to wait for each app")
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	cmdutil.ClusterFlags(cmd, f)
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	return cmd
}

func (opts *options) run(ctx context.Context, ids []string) error {
	for _, id := range ids {
		if err := opts.restart(ctx, id); err != nil {
			return err
		}
		if !cmdutil.IsData(opts.output) {
			opts.Status.Success("app restarted successfully: %s", id)
		}
	}
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, map[string][]string{"restarted": ids})
	}
	return nil
}

func (opts *options) restart(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(opts.seconds)*time.Second)
	defer cancel()
	if !opts.Kubernetes {
		l, err := opts.Layout()
		if err != nil {
			return err
		}
		return apps.Restart(ctx, l, opts.namespace, id)
	}
	if err := cmdutil.CheckNamespace(opts.namespace.Name); err != nil {
		return err
	}
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	return cluster.RestartApp(ctx, opts.namespace.Name, id, opts.Now(), func(t kubernetes.Problem) { opts.Status.Warning("%s", t) })
}
