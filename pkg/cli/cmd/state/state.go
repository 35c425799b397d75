// Package state implements "dapr state".
package state

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/states"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

type options struct {
	*cmdutil.Factory

	namespace, appID string
	store            string
	output           string
}

// NewCmdState returns the command "dapr state" with its subcommands.
func NewCmdState(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "state",
		Short: "Read and write the keys of an app; back up, restore or move its state",
		Long: `List, read, write and delete the keys of a running app, on this machine or in a cluster.
The commands call the app's sidecar, so they see what the app sees. They send the API
token in DAPR_API_TOKEN.

You can leave out --app-id if only one app runs, and --store if the app has only one
state store, or one named statestore. For the state of actors, use "dapr actor state".

The subcommands export and import back up, restore and move all state of an app, with
its workflows.

In a cluster, you need permission to forward ports to the pods of the app.`,
		Example: `  dapr state list order-
  dapr state set order-42 '{"item":"hat"}'
  dapr state get order-42 --kubernetes --app-id shop --store orders`,
		Args: cmdutil.NoSuchCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	flags := cmd.PersistentFlags()
	cmdutil.KubernetesFlag(flags, f, "Use an app in the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "default", "Namespace of the app")
	flags.StringVarP(&opts.appID, "app-id", "a", "", "ID of the app (default: the only one)")
	flags.StringVarP(&opts.store, "store", "s", "", "Name of the state store (default: the only one, or statestore)")
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	for _, sub := range []*cobra.Command{newCmdList(opts), newCmdGet(opts), newCmdSet(opts), newCmdDelete(opts), newCmdExport(opts), newCmdImport(opts), newCmdReencrypt(opts)} {
		cmdutil.ClusterFlags(sub, f)
		sub.ValidArgsFunction = cobra.NoFileCompletions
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

// withStore calls use with the store that the flags choose.
func (opts *options) withStore(ctx context.Context, use func(states.Store) error) error {
	found, err := opts.sidecars(ctx)
	if err != nil {
		return err
	}
	app, err := states.Open(ctx, found)
	if err != nil {
		return err
	}
	defer app.Close()
	store, err := app.Store(ctx, opts.store)
	if err != nil {
		return err
	}
	return use(store)
}
