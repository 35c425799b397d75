package environment

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// identity tells a cluster from others, whatever a kubeconfig calls it.
type identity struct {
	// address is that of the API server. id is "" if the user was not allowed to read it.
	address, id string
}

// isSame prefers the IDs, because a tunnel gives a cluster another address, and a new cluster can get an old one's.
func (i identity) isSame(other identity) bool {
	if i.id != "" && other.id != "" {
		return i.id == other.id
	}
	return i.address != "" && i.address == other.address
}

// HasCluster reports whether the environment has been given a cluster.
func (e *Environment) HasCluster() bool { return e.identity.address != "" }

// SharesCluster reports whether another environment is in the same cluster.
func (e *Environment) SharesCluster(other *Environment) bool {
	return e.identity.isSame(other.identity)
}

// Connect sets Cluster to a client of the environment's cluster. Without a context in the options, it takes one that has
// the cluster's address. It contacts no other context's cluster, and fails if the one that responds is not the right one.
func (e *Environment) Connect(ctx context.Context, o kubernetes.Options) error {
	if !e.HasCluster() {
		return fmt.Errorf(`the environment %s has no cluster yet: run "dapr deploy -e %[1]s --context CONTEXT" first`, e.Name)
	}
	if o.Context == "" {
		var err error
		if o.Context, err = o.ContextAt(e.identity.address); err != nil {
			return fmt.Errorf("find the cluster of the environment %s: %w. If you reach it at another address, name that context with --context. %s", e.Name, err, e.howToMove())
		}
	}
	cluster, found, err := reach(ctx, o)
	switch {
	case err != nil:
		return err
	case found.isSame(e.identity):
	case found.id == "" || e.identity.id == "":
		return fmt.Errorf("the environment %s is in the cluster at %s, but this is %s. Another address is accepted only if %s has a clusterID, and you may get the namespace kube-system. %s",
			e.Name, e.identity.address, cluster, FileName, e.howToMove())
	default:
		return fmt.Errorf("the environment %s is in the cluster with the ID %s at %s, but %s has the ID %s. %s", e.Name, e.identity.id, e.identity.address, cluster, found.id, e.howToMove())
	}
	if e.identity.id == "" {
		e.identity.id = found.id
	}
	return e.use(cluster)
}

// Bind makes the cluster of the options that of the environment, and sets Cluster. It lasts only after Save.
func (e *Environment) Bind(ctx context.Context, o kubernetes.Options) error {
	if !isName(e.Namespace) {
		return fmt.Errorf("%q cannot be the namespace of the environment %s: give --namespace up to 63 lowercase letters, digits and inner dashes", e.Namespace, e.Name)
	}
	cluster, found, err := reach(ctx, o)
	if err != nil {
		return err
	}
	e.identity = found
	return e.use(cluster)
}

func (e *Environment) use(cluster *kubernetes.Client) error {
	if err := e.checkApart(); err != nil {
		return err
	}
	e.Cluster = cluster
	return nil
}

func (e *Environment) howToMove() string {
	return fmt.Sprintf(`To move the environment to another cluster, run "dapr deploy -e %s --new-cluster --context CONTEXT"`, e.Name)
}

func reach(ctx context.Context, o kubernetes.Options) (*kubernetes.Client, identity, error) {
	cluster, err := kubernetes.Connect(o)
	if err != nil {
		return nil, identity{}, err
	}
	id, err := cluster.ID(ctx)
	return cluster, identity{address: kubernetes.NormalAddress(cluster.Config().Host), id: id}, err
}
