package cmdutil

import "github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"

// NewKubeClient returns a client of the cluster that flags and environment choose. Commands call
// kube.Connect, which lets tests replace the client.
func (f *Factory) NewKubeClient() (*kubernetes.Client, error) {
	return kubernetes.Connect(kubernetes.Options{
		Kubeconfig: f.Kubeconfig,
		Context:    f.KubeContext,
		Getenv:     f.Env.Get,
		Warn:       func(text string) { f.Status.Warning("Warning from the cluster: %s", text) },
	})
}
