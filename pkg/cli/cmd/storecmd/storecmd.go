// Package storecmd implements "dapr search", "dapr vector" and "dapr binarystore".
package storecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

type options struct {
	*cmdutil.Factory

	kind  stores.Kind
	words stores.Words

	namespace, appID string
	store            string
	output           string
}

// NewCmdSearch returns the command "dapr search" with its subcommands.
func NewCmdSearch(f *cmdutil.Factory) *cobra.Command {
	return newCmd(f, stores.Search, "List, query, export and import the documents of a search store",
		`dapr search query articles "late refund"`, newCmdListItems, newCmdGetItem, newCmdSearchQuery)
}

// NewCmdVector returns the command "dapr vector" with its subcommands.
func NewCmdVector(f *cmdutil.Factory) *cobra.Command {
	return newCmd(f, stores.Vector, "List, query, export and import the records of a vector store",
		"dapr vector query articles --id refunds", newCmdListItems, newCmdGetItem, newCmdVectorQuery)
}

// NewCmdBinaryStore returns the command "dapr binarystore" with its subcommands.
func NewCmdBinaryStore(f *cmdutil.Factory) *cobra.Command {
	return newCmd(f, stores.Binary, "List, download, export and import the files of a binary store",
		"dapr binarystore get reports/may.pdf > may.pdf", newCmdListFiles, newCmdGetFile)
}

func newCmd(f *cmdutil.Factory, kind stores.Kind, short, example string, readers ...func(*options) *cobra.Command) *cobra.Command {
	opts := &options{Factory: f, kind: kind, words: kind.Words()}
	cmd := &cobra.Command{
		Use:   string(kind),
		Short: short,
		Long: fmt.Sprintf(`%s.
The commands call the sidecar of a running app, on this machine or in a cluster, so they
see what the app sees. They send the API token in DAPR_API_TOKEN.

You can leave out --app-id if only one app runs, and --store if the app has only one
%s, or one named %s.

In a cluster, you need permission to forward ports to the pods of the app.`, short, opts.words.Store, kind.DefaultStore()),
		Example: fmt.Sprintf(`  dapr %[1]s list
  %[2]s
  dapr %[1]s export -o - | dapr %[1]s import -f - --kubernetes --app-id shop`, kind, example),
		Args: cmdutil.NoSuchCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	flags := cmd.PersistentFlags()
	cmdutil.KubernetesFlag(flags, f, "Use an app in the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "default", "Namespace of the app")
	flags.StringVarP(&opts.appID, "app-id", "a", "", "ID of the app (default: the only one)")
	flags.StringVarP(&opts.store, "store", "s", "", fmt.Sprintf("Name of the %s (default: the only one, or %s)", opts.words.Store, kind.DefaultStore()))
	cmdutil.CommandLineOnly(flags, "store")                                 // DAPR_STORE names a state store
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	for _, newSub := range append(readers, newCmdExport, newCmdImport) {
		sub := newSub(opts)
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
func (opts *options) withStore(ctx context.Context, use func(stores.Store) error) error {
	found, err := opts.sidecars(ctx)
	if err != nil {
		return err
	}
	app, err := stores.Open(ctx, found)
	if err != nil {
		return err
	}
	defer app.Close()
	opts.appID = app.ID
	store, err := app.Store(ctx, opts.kind, opts.store)
	if err != nil {
		return err
	}
	return use(store)
}

// note prints a status line to standard error, because standard output may have data.
func (opts *options) note(status cmdutil.Status, format string, args ...any) {
	opts.Status.Linef(opts.IOStreams.ErrOut, status, format, args...)
}
