// Package sourceflags has the parts of opening a source that need Helm, which cmdutil must not import: the choice of a
// cluster's namespace when --namespace is not given, and the checks of "dapr doctor".
package sourceflags

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/doctor"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// Monitored returns the Factory's source with the checks of "dapr doctor", for a command that watches all apps. It makes
// sure that a cluster responds. Unless the namespace is given, that of the kubeconfig's context may replace it.
func Monitored(ctx context.Context, f *cmdutil.Factory, namespace string, isGiven bool) (source.Source, error) {
	s, err := f.Source(namespace)
	switch {
	case err != nil, s.ByAddress(): // A source of addresses has its own checks.
		return s, err
	case s.InCluster():
		return monitoredCluster(ctx, f, s, isGiven)
	}
	programs, err := f.Programs()
	s.Examine = func(ctx context.Context) []doctor.Finding {
		return doctor.ThisMachine(s.Layout, programs, f.Env, f.Env.Get, f.Now).Examine(ctx)
	}
	return s, err
}

func monitoredCluster(ctx context.Context, f *cmdutil.Factory, s source.Source, isGiven bool) (source.Source, error) {
	if err := s.Place().Reach(ctx); err != nil {
		return s, err
	}
	client := s.Cluster
	if !isGiven && client.Namespace() != s.Namespace {
		if _, err := client.ControlPlane(ctx); tenant.Forbidden(err) || WhyContext(ctx, client, "") != "" {
			return Monitored(ctx, f, client.Namespace(), true)
		}
	}
	s.Examine = func(ctx context.Context) []doctor.Finding {
		findings := (&doctor.Cluster{
			Client: client, ControlPlane: installer.New(client), Version: version.Version(), Now: f.Now, Namespace: s.Namespace, Token: s.Token,
		}).Examine(ctx)
		for i := range findings {
			findings[i].Fix = f.Status.Rewritten(findings[i].Fix)
		}
		return findings
	}
	return s, nil
}
