// Package sourceflags opens the machine or the cluster that the flags of "dapr dashboard" and "dapr mcp" choose. Other
// commands use it to find the scheduler, and the namespace of an app.
package sourceflags

import (
	"context"
	"errors"
	"path/filepath"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/doctor"
	"github.com/hyperdapr/dapr/pkg/cli/flags/kube"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// Options are the values of the flags.
type Options struct {
	*cmdutil.Factory

	Namespace, SchedulerNamespace string
	Kubernetes, NamespaceGiven    bool
}

// Open returns the cluster, the addresses or the machine that the flags choose.
func (opts *Options) Open(ctx context.Context) (source.Source, error) {
	if opts.Addresses != nil {
		return source.AtAddresses(opts.Addresses, opts.Namespace), nil
	}
	s := source.Source{Namespace: opts.Namespace, Token: opts.Env.Get("DAPR_API_TOKEN")}
	if opts.Kubernetes {
		return opts.cluster(ctx, s)
	}
	return opts.machine(s)
}

func (opts *Options) cluster(ctx context.Context, s source.Source) (source.Source, error) {
	client, err := kube.Connect(opts.Factory)
	if err != nil {
		return s, err
	}
	if _, err := client.ServerVersion(ctx); err != nil { // a login may need the terminal
		return s, err
	}
	if opts.Kubeconfig != "" {
		s.Flags = append(s.Flags, "--kubeconfig", opts.Kubeconfig)
	}
	if opts.KubeContext != "" {
		s.Flags = append(s.Flags, "--context", opts.KubeContext)
	}
	if !opts.NamespaceGiven && client.Namespace() != s.Namespace {
		if _, err := client.ControlPlane(ctx); tenant.Forbidden(err) || WhyContext(ctx, client, "") != "" {
			s.Namespace = client.Namespace()
		}
	}
	s.Cluster = client
	s.Examine = func(ctx context.Context) []doctor.Finding {
		return (&doctor.Cluster{
			Client: client, ControlPlane: installer.New(client), Version: version.Version(), Now: opts.Now, Namespace: s.Namespace, Token: s.Token,
		}).Examine(ctx)
	}
	s.Scheduler = func(ctx context.Context) (*grpc.ClientConn, func(), error) {
		namespace, err := SchedulerNamespace(ctx, client, opts.SchedulerNamespace, s.Namespace)
		if err != nil {
			return nil, nil, err
		}
		return client.Scheduler(ctx, namespace)
	}
	return s, nil
}

func (opts *Options) machine(s source.Source) (source.Source, error) {
	l, err := opts.Layout()
	if err != nil {
		return s, err
	}
	programs, err := opts.Source()
	if err != nil {
		return s, err
	}
	if opts.RuntimePath != "" {
		s.Flags = []string{"--runtime-path", filepath.Dir(l.Root)}
	}
	s.Layout, s.Env = l, opts.Env
	s.Examine = func(ctx context.Context) []doctor.Finding {
		return doctor.ThisMachine(l, programs, opts.Env, opts.Env.Get, opts.Now).Examine(ctx)
	}
	s.Scheduler = func(ctx context.Context) (*grpc.ClientConn, func(), error) {
		if !install.Initialised(l) {
			return nil, nil, errors.New(`the runtime is not installed on this machine: run "dapr init"`)
		}
		daprd, err := install.FindDaprd(ctx, l, programs)
		if err != nil {
			return nil, nil, err
		}
		return local.Scheduler(ctx, l, filepath.Join(filepath.Dir(daprd), layout.ExecutableName(layout.ControlPlane)), opts.Env)
	}
	return s, nil
}
