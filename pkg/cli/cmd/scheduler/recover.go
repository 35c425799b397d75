package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

func newCmdRecover(opts *options) *cobra.Command {
	var timeout int
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Rebuild the scheduler of a cluster from its last replica with data",
		Long: `Rebuild the scheduler after two of its three volumes are lost. The replica that still has
data starts a new cluster, and the others join it. Changes that this replica had not
received are lost, and its most recent changes may be lost too. Sidecars then restore the
timers of their workflows.

All three pods must run, two of them with empty volumes. Otherwise the command changes nothing.
One lost volume needs no command: its replica joins the others by itself.`,
		Example: `  dapr scheduler recover --kubernetes`,
		Args:    cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !opts.Kubernetes {
				return cmdutil.FlagErrorf("--kubernetes (-k) is required: the scheduler of this machine has no replicas")
			}
			if err := cmdutil.CheckTimeout(timeout); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), time.Duration(timeout)*time.Second)
			defer cancel()
			return opts.recoverCluster(ctx)
		},
	}
	cmd.Flags().IntVar(&timeout, "timeout", 300, "Timeout in seconds")
	return cmd
}

func (opts *options) recoverCluster(ctx context.Context) error {
	cluster, err := opts.findScheduler(ctx, "")
	if err != nil {
		return err
	}
	survivor, err := cluster.RecoverScheduler(ctx, opts.SchedulerNamespace)
	if err != nil {
		return err
	}
	done := opts.Status.Spin("Waiting for the replicas to join " + survivor)
	err = cluster.WaitReady(ctx, opts.SchedulerNamespace, "app.kubernetes.io/name="+kubernetes.Scheduler, kubernetes.Progress{
		Problem: func(t kubernetes.Problem) { opts.Status.Warning("%s", t) },
	})
	done(err)
	if err != nil {
		return fmt.Errorf("%s has founded a new cluster, but the wait for its replicas has failed: %w", survivor, err)
	}
	opts.Status.Success("The scheduler runs again, with the jobs and reminders of %s", survivor)
	return nil
}
