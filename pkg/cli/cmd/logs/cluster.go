package logs

import (
	"context"
	"io"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
)

func clusterRun(ctx context.Context, opts *logsOptions) error {
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	if kubernetes.IsService(opts.logs.AppID) {
		// An app with the name of a service takes precedence.
		if _, err := cluster.FindApp(ctx, opts.namespace, opts.logs.AppID, ""); err != nil {
			return opts.fromPods(opts.IOStreams.Out, logsearch.Entry{App: opts.logs.AppID, Source: "service"}, func(w io.Writer) error {
				return cluster.ServiceLogs(ctx, opts.logs.AppID, opts.pod, w, opts.part())
			})
		}
	}
	found, err := cluster.FindAppLogs(ctx, opts.namespace, opts.logs.AppID)
	if err != nil {
		return err
	}
	if opts.showsPods(found) {
		if err := opts.showPods(ctx, found); err != nil {
			return err
		}
		opts.WarnOfExpiry(ctx, opts.output, cluster)
		return nil
	}
	if opts.logs.Follow && opts.pod == "" {
		return opts.followSidecars(ctx, cluster, opts.logs.AppID, opts.IOStreams.Out)
	}
	app, err := cluster.FindApp(ctx, opts.namespace, opts.logs.AppID, opts.pod)
	if err != nil {
		return err
	}
	if err := opts.showSidecar(ctx, cluster, app); err != nil {
		return err
	}
	if opts.json == nil {
		opts.Status.Success("Fetched logs")
	}
	opts.WarnOfExpiry(ctx, opts.output, cluster)
	return nil
}

func (opts *logsOptions) part() kubernetes.LogOptions {
	return kubernetes.LogOptions{Follow: opts.logs.Follow, Tail: opts.logs.Tail}
}

func (opts *logsOptions) showSidecar(ctx context.Context, cluster *kubernetes.Client, app kubernetes.App) error {
	return opts.fromPods(opts.IOStreams.Out, sidecarsOf(app.ID, app.Pod), func(w io.Writer) error {
		return cluster.SidecarLogs(ctx, app, w, opts.part())
	})
}

func (opts *logsOptions) followSidecars(ctx context.Context, cluster *kubernetes.Client, appID string, text io.Writer) error {
	return opts.fromPods(text, sidecarsOf(appID, ""), func(w io.Writer) error {
		return cluster.FollowSidecars(ctx, opts.namespace, appID, w, opts.logs.Tail)
	})
}
