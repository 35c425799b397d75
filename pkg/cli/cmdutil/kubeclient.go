//go:build kubeclient

package cmdutil

import "github.com/hyperdapr/dapr/pkg/cli/kubernetes"

type clusterFunc = func() (*kubernetes.Client, error)

func (f *Factory) defaultCluster() clusterFunc {
	return func() (*kubernetes.Client, error) {
		return kubernetes.Connect(kubernetes.Options{
			Kubeconfig: f.Kubeconfig,
			Context:    f.KubeContext,
			Getenv:     f.Env.Get,
			Warn:       func(text string) { f.Status.Warning("Warning from the cluster: %s", text) },
		})
	}
}
