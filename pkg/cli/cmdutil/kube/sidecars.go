package kube

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/actors"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// Sidecars returns those of a scope, in the cluster or else on this machine. Calls of them carry the API token from
// the environment.
func Sidecars(ctx context.Context, f *cmdutil.Factory, inCluster bool, scope actors.Scope) (actors.Sidecars, error) {
	if scope.Namespace == "" {
		return actors.Sidecars{}, cmdutil.FlagErrorf("--namespace is empty; leave it out for the namespace default")
	}
	scope.Token = f.Env.Get("DAPR_API_TOKEN")
	if inCluster {
		cluster, err := Connect(f)
		if err != nil {
			return actors.Sidecars{}, err
		}
		return actors.InCluster(ctx, cluster, scope)
	}
	l, err := f.Layout()
	if err != nil {
		return actors.Sidecars{}, err
	}
	return actors.OnMachine(l, scope)
}
