package state

import (
	"cmp"
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/backup/appstate"
	"github.com/hyperdapr/dapr/pkg/cli/backup/transferpod"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// clusterSite returns the app that the flags choose in the current cluster.
func (opts *transferOptions) clusterSite(ctx context.Context) (appstate.Site, error) {
	cluster, err := opts.Cluster()
	if err != nil {
		return nil, err
	}
	var stores []string
	for _, name := range opts.stores {
		stores = append(stores, cmp.Or(opts.importing.Rename[name], name))
	}
	site, err := transferpod.Open(ctx, cluster, transferpod.Options{
		Namespace: opts.namespace, AppID: opts.appID, Stores: stores, Warn: opts.printer(cmdutil.Warning),
	})
	if err != nil {
		return nil, err
	}
	return site, nil
}
