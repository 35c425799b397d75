package actors

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// Scope selects the sidecars of a namespace.
type Scope struct {
	Namespace string
	// AppID is "" for all apps.
	AppID string
	// Token is the API token of the sidecars, or "".
	Token string
}

// Host names a sidecar.
type Host = sidecars.Host

// Sidecars are those that ran at one moment. It is the public form of a set, with the operations on actors.
type Sidecars struct{ sidecars.Set }

// OnMachine returns the sidecars that run on this machine. It is an error if the scope has none.
func OnMachine(l layout.Layout, scope Scope) (Sidecars, error) {
	set, err := sidecars.Finder{Layout: l, Token: scope.Token}.Find(context.Background(), scope.Namespace, scope.AppID)
	return Sidecars{set}, err
}

// InCluster returns the sidecars in a cluster, which it reaches through the API server. It is an error if the
// scope has none.
func InCluster(ctx context.Context, cluster *kubernetes.Client, scope Scope) (Sidecars, error) {
	set, err := sidecars.Finder{Cluster: cluster, Token: scope.Token}.Find(ctx, scope.Namespace, scope.AppID)
	return Sidecars{set}, err
}

// Singles returns each of the sidecars alone, in their order.
func (s Sidecars) Singles() []Single {
	singles := make([]Single, len(s.Set))
	for i, one := range s.Set {
		singles[i] = Single{one.Host, Sidecars{s.Set[i : i+1]}}
	}
	return singles
}

// Single is one sidecar.
type Single struct {
	Host
	Sidecars
}
