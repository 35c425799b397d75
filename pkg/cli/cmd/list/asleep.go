package list

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// sleeping returns the apps that are scaled to zero. If their demand is not known, it says why and returns them without.
func sleeping(ctx context.Context, opts *listOptions, cluster *kubernetes.Client, namespace string, pods []kubernetes.App) ([]scaledtozero.App, error) {
	apps, err := scaledtozero.List(ctx, cluster.Clientset.AppsV1(), namespace, func(namespace, id string) bool {
		return slices.ContainsFunc(pods, func(pod kubernetes.App) bool { return pod.Namespace == namespace && pod.ID == id && !pod.Ended() })
	})
	if err != nil {
		return nil, err
	}
	err = scaledtozero.AddDemand(ctx, apps, namespace, func(ctx context.Context) (*grpc.ClientConn, func(), error) {
		controlPlane, err := cluster.FindControlPlane(ctx, namespace, "the --namespace of its apps")
		if err != nil {
			return nil, nil, err
		}
		return cluster.Scheduler(ctx, controlPlane)
	})
	if err != nil {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "The demand of sleeping apps is unknown: %s", tenant.WhyNoScheduler(err))
	}
	return apps, nil
}
