package cmdutil

import (
	"context"
	"errors"
	"path/filepath"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
)

// ErrNotInstalled means that this machine has no scheduler to connect to.
var ErrNotInstalled = errors.New(`the runtime is not installed on this machine: run "dapr init"`)

// Source returns a namespace of the Target, through which a command reaches sidecars and the scheduler. It sends no
// request. Calls of the sidecars carry the API token in DAPR_API_TOKEN or, with -e, that of each pod.
func (f *Factory) Source(namespace string) (source.Source, error) {
	if err := CheckNamespace(namespace); err != nil {
		return source.Source{}, err
	}
	if f.Addresses != nil {
		return source.AtAddresses(f.Addresses, namespace), nil
	}
	if !f.Kubernetes {
		return f.onMachine(source.Source{Namespace: namespace, Token: f.Env.Get("DAPR_API_TOKEN")})
	}
	cluster, err := f.Cluster()
	if err != nil {
		return source.Source{Namespace: namespace}, err
	}
	return f.ClusterSource(cluster, namespace), nil
}

// ClusterSource is Source for a command that has the client of the Target's cluster already.
func (f *Factory) ClusterSource(cluster *kubernetes.Client, namespace string) source.Source {
	s := source.Source{Cluster: cluster, Namespace: namespace, Token: f.Env.Get("DAPR_API_TOKEN")}
	s.Flags = source.CommandArguments("", nil, "--kubeconfig", f.Kubeconfig, "--context", f.KubeContext)
	if e := f.Environment; e != nil {
		s.PodTokens = new(sidecars.PodTokens)
		s.Environment = source.Environment{Flags: append([]string{"-e", e.Name}, s.Flags...), Namespace: e.Namespace}
		// Commands for another namespace, and those of kubectl, need the context that the environment has chosen.
		s.Flags = source.CommandArguments("", nil, "--kubeconfig", f.Kubeconfig, "--context", cluster.ContextName())
	}
	s.Scheduler = func(ctx context.Context) (*grpc.ClientConn, func(), error) {
		namespace, err := f.FindScheduler(ctx, cluster, s.Namespace)
		if err != nil {
			return nil, nil, err
		}
		return cluster.Scheduler(ctx, namespace)
	}
	return s
}

func (f *Factory) onMachine(s source.Source) (source.Source, error) {
	l, err := f.Layout()
	if err != nil {
		return s, err
	}
	s.Layout = l
	s.Env = f.Env
	if f.RuntimePath != "" {
		s.Flags = []string{"--runtime-path", filepath.Dir(l.Root)}
	}
	s.Scheduler = func(ctx context.Context) (*grpc.ClientConn, func(), error) { return f.localScheduler(ctx, l) }
	return s, nil
}

func (f *Factory) localScheduler(ctx context.Context, l layout.Layout) (conn *grpc.ClientConn, stop func(), err error) {
	if !install.Initialised(l) {
		return nil, nil, ErrNotInstalled
	}
	programs, err := f.Programs()
	if err != nil {
		return nil, nil, err
	}
	daprd, err := install.FindDaprd(ctx, l, programs)
	if err != nil {
		return nil, nil, err
	}
	return local.Scheduler(ctx, l, filepath.Join(filepath.Dir(daprd), layout.ExecutableName(layout.ControlPlane)), f.Env)
}
