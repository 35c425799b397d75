// Package workflow implements "dapr workflow".
package workflow

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

type options struct {
	*cmdutil.Factory

	namespace, appID string
	// needsNamedApp is set for a bulk change that cannot be undone. The user may mean an app whose worker is down.
	needsNamedApp bool
}

// NewCmdWorkflow returns the command "dapr workflow" with its subcommands.
func NewCmdWorkflow(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:     "workflow",
		Aliases: []string{"wf"},
		Short:   "Start, inspect, retry and manage workflows, and check new code against them",
		Long: `Start, list, explain and change the workflow instances of an app, on this machine or in a
cluster. The commands call a running sidecar of the app, so they need no access to its
database. They send the API token in DAPR_API_TOKEN.

If several apps run, the commands choose the only one that has a workflow worker. To
terminate, purge or give up instances with a filter or --all, name the app with --app-id.

In a cluster, you need permission to forward ports to the pods of the app.`,
		Example: `  dapr workflow run order --instance-id a1 --input '{"item":"hat"}'
  dapr workflow explain a1
  dapr workflow list --kubernetes --app-id shop --filter-status FAILED`,
		Args: cmdutil.NoSuchCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	flags := cmd.PersistentFlags()
	cmdutil.KubernetesFlag(flags, f, "Use a sidecar in the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "default", "Namespace of the app")
	flags.StringVarP(&opts.appID, "app-id", "a", "", "The app; not needed if only one runs, or only one has a workflow worker")
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
	for _, newCmd := range []func(*options) *cobra.Command{
		newCmdRun, newCmdList, newCmdHistory, newCmdExplain, newCmdRaiseEvent,
		newCmdSuspend, newCmdResume, newCmdTerminate, newCmdPurge, newCmdRetry, newCmdRerun, newCmdRecover, newCmdCheck,
	} {
		sub := newCmd(opts)
		cmdutil.ClusterFlags(sub, f)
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

// withApp calls use while it is connected to a sidecar of the app.
func (opts *options) withApp(ctx context.Context, use func(*workflows.App) error) error {
	found, err := opts.findSidecars(ctx)
	if err != nil {
		return err
	}
	app, err := workflows.Open(ctx, found, opts.namespace)
	if err != nil {
		return err
	}
	defer app.Close()
	return use(app)
}

// workerSearchTimeout limits the search for the app that has a worker.
const workerSearchTimeout = 15 * time.Second

// findSidecars returns the sidecars that the flags select. Among several apps, it chooses the only one with a worker.
// It chooses none if a sidecar does not respond, because that one may have a worker too.
func (opts *options) findSidecars(ctx context.Context) (sidecars.Set, error) {
	all, err := opts.sidecars(ctx)
	if err != nil || opts.needsNamedApp || len(all.AppIDs()) < 2 {
		return all, err
	}
	search, cancel := context.WithTimeout(ctx, workerSearchTimeout)
	defer cancel()
	metadata, unanswered := sidecars.AskAll(search, all, func(c sidecarapi.Client) (sidecarapi.Metadata, error) { return c.Metadata(search) })
	var withWorker sidecars.Set
	for i, m := range metadata {
		if m.Workflows.ConnectedWorkers > 0 {
			withWorker = append(withWorker, all[i])
		}
	}
	if unanswered == nil && len(withWorker.AppIDs()) == 1 {
		all = withWorker
	}
	return all, ctx.Err()
}
