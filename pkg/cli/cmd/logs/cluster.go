package logs

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil/kube"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
)

func clusterRun(ctx context.Context, opts *logsOptions) error {
	cluster, err := kube.Connect(opts.Factory)
	if err != nil {
		return err
	}
	o := kubernetes.LogOptions{Follow: opts.logs.Follow, Tail: opts.logs.Tail}
	if kubernetes.IsService(opts.logs.AppID) {
		// An app with the name of a service takes precedence.
		if _, err := cluster.FindApp(ctx, opts.namespace, opts.logs.AppID, ""); err != nil {
			return cluster.ServiceLogs(ctx, opts.logs.AppID, opts.pod, opts.IOStreams.Out, o)
		}
	}
	if opts.logs.Follow && opts.pod == "" {
		return cluster.FollowSidecars(ctx, opts.namespace, opts.logs.AppID, opts.IOStreams.Out, opts.logs.Tail)
	}
	app, err := cluster.FindApp(ctx, opts.namespace, opts.logs.AppID, opts.pod)
	if err != nil {
		return err
	}
	err = cluster.SidecarLogs(ctx, app, opts.IOStreams.Out, o)
	if err != nil {
		return err
	}
	opts.Status.Success("Fetched logs")
	opts.WarnOfExpiry(ctx, "", cluster)
	return nil
}
