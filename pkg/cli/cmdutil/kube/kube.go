// Package kube gives commands their Kubernetes client. It is not part of cmdutil, so that commands
// without a cluster, and their tests, do not link client-go.
package kube

import (
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
)

// Connect returns a client of the cluster that flags and environment choose. It sends no request.
func Connect(f *cmdutil.Factory) (*kubernetes.Client, error) {
	if f.KubeClient != nil {
		return f.KubeClient.(*kubernetes.Client), nil
	}
	if connect, ok := any(f.Cluster).(func() (*kubernetes.Client, error)); ok && connect != nil { //nolint:staticcheck // a program may have replaced it
		return connect()
	}
	return kubernetes.Connect(kubernetes.Options{
		Kubeconfig: f.Kubeconfig,
		Context:    f.KubeContext,
		Getenv:     f.Env.Get,
		Warn:       func(text string) { f.Status.Warning("Warning from the cluster: %s", text) },
	})
}
