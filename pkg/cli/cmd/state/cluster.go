package state

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil/kube"
	"github.com/hyperdapr/dapr/pkg/cli/internal/cluster/transferpod"
	"github.com/hyperdapr/dapr/pkg/cli/internal/stores/statemove"
)

// clusterSite returns the app that the flags choose in the current cluster.
func (opts *options) clusterSite(ctx context.Context) (statemove.Site, error) {
	cluster, err := kube.Connect(opts.Factory)
	if err != nil {
		return nil, err
	}
	site, err := transferpod.Open(ctx, cluster, transferpod.Options{
		Namespace: opts.scope.Namespace, AppID: opts.scope.AppID, Store: opts.store,
		// Standard output may carry the export.
		Warn: func(format string, args ...any) {
			opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, format, args...)
		},
	})
	if err != nil {
		return nil, err
	}
	return site, nil
}
