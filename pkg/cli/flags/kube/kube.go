// Package kube gives commands their Kubernetes client.
package kube

import (
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// Connect returns a client of the cluster that flags and environment choose. It sends no request.
func Connect(f *cmdutil.Factory) (*kubernetes.Client, error) {
	if f.KubeClient != nil {
		return f.KubeClient.(*kubernetes.Client), nil
	}
	if connect := f.Cluster; connect != nil { //nolint:staticcheck // a program may have replaced it
		return connect()
	}
	return f.NewKubeClient()
}
