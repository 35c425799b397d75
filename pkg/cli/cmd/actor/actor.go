// Package actor implements "dapr actor".
package actor

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

type options struct {
	*cmdutil.Factory

	namespace, appID string
	output           string
}

// NewCmdActor returns the command "dapr actor" with its subcommands.
func NewCmdActor(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "actor",
		Short: "List, inspect, call and deactivate actors",
		Long: `List, inspect, call and deactivate actors, on this machine or in a cluster. The commands
query every running sidecar of the namespace, or with --app-id only those of one app. They
send the API token in DAPR_API_TOKEN.

In a cluster, you need permission to forward ports to the pods of the apps.`,
		Example: `  dapr actor list
  dapr actor invoke Cart ann add --data '{"item":"hat"}'
  dapr actor state Cart ann --kubernetes --app-id shop`,
		Args: cmdutil.NoSuchCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	flags := cmd.PersistentFlags()
	cmdutil.KubernetesFlag(flags, f, "Query the sidecars in the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "default", "Namespace of the apps")
	flags.StringVarP(&opts.appID, "app-id", "a", "", "Query only the sidecars of this app")
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	for _, sub := range []*cobra.Command{newCmdList(opts), newCmdState(opts), newCmdReminders(opts), newCmdInvoke(opts), newCmdDeactivate(opts)} {
		cmdutil.ClusterFlags(sub, f)
		cmdutil.OutputFlag(sub, &opts.output, "", "json", "yaml")
		cmd.AddCommand(sub)
	}
	return cmd
}

// sidecars returns those that the flags choose.
func (opts *options) sidecars(ctx context.Context) (sidecars.Set, error) {
	src, err := opts.Source(opts.namespace)
	if err != nil {
		return nil, err
	}
	return src.Sidecars(ctx, opts.appID)
}

// showList prints items as data, or as a table with the cells of row, or else the line for none.
func showList[T any](opts *options, items []T, none string, headers []string, row func(T) []string) error {
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, append([]T{}, items...))
	}
	if len(items) == 0 {
		opts.Status.Info("%s", none)
		return nil
	}
	t := cmdutil.Table{Headers: headers}
	for _, item := range items {
		t.Rows = append(t.Rows, row(item))
	}
	return t.Write(opts.IOStreams.Out)
}
