package kube

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/client/actors"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// Sidecars returns those of a scope, in the cluster or else on this machine. Calls of them carry the API token from
// the environment.
func Sidecars(ctx context.Context, f *cmdutil.Factory, inCluster bool, scope actors.Scope) (actors.Sidecars, error) {
	if scope.Namespace == "" {
		return actors.Sidecars{}, cmdutil.FlagErrorf("--namespace is empty; leave it out for the namespace default")
	}
	var cluster *kubernetes.Client
	if inCluster {
		var err error
		if cluster, err = Connect(f); err != nil {
			return actors.Sidecars{}, err
		}
	}
	finder, err := sidecars.NewFinder(f, cluster)
	if err != nil {
		return actors.Sidecars{}, err
	}
	found, err := finder.Find(ctx, scope.Namespace, scope.AppID)
	return actors.Sidecars{Set: found}, err
}
