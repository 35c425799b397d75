// Package state implements "dapr state".
package state

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/actors"
	"github.com/hyperdapr/dapr/pkg/cli/client/states"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/flags/kube"
)

type options struct {
	*cmdutil.Factory

	kubernetes bool
	scope      actors.Scope
	store      string
	output     string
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
	flags.BoolVarP(&opts.kubernetes, "kubernetes", "k", false, "Use an app in the current Kubernetes cluster")
	flags.StringVarP(&opts.scope.Namespace, "namespace", "n", "default", "Namespace of the app")
	flags.StringVarP(&opts.scope.AppID, "app-id", "a", "", "ID of the app (default: the only one)")
	flags.StringVarP(&opts.store, "store", "s", "", "Name of the state store (default: the only one, or statestore)")
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	for _, sub := range []*cobra.Command{newCmdList(opts), newCmdGet(opts), newCmdSet(opts), newCmdDelete(opts), newCmdExport(opts), newCmdImport(opts), newCmdReencrypt(opts)} {
		cmdutil.ClusterFlags(sub, f)
		sub.ValidArgsFunction = cobra.NoFileCompletions
		cmd.AddCommand(sub)
	}
	return cmd
}

// withStore calls use with the store that the flags choose.
func (opts *options) withStore(ctx context.Context, use func(states.Store) error) error {
	sidecars, err := kube.Sidecars(ctx, opts.Factory, opts.kubernetes, opts.scope)
	if err != nil {
		return err
	}
	app, err := states.Open(ctx, sidecars)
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
