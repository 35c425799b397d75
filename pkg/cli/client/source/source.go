// Package source has the one value through which commands, the dashboard and "dapr mcp" reach this machine, a cluster, or
// the sidecars at given addresses. Place has what differs between these.
package source

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Source is one namespace of this machine, of a cluster, or of the sidecars at given addresses. Goroutines may share it.
type Source struct {
	// Cluster and Addresses are nil for this machine.
	Cluster   *kubernetes.Client
	Addresses *addressed.List
	// Layout is the runtime directory, and Env the environment of the local service. Only this machine has them.
	Layout layout.Layout
	Env    []string
	// KeepEnded leaves the registry entries of killed sidecars in place.
	KeepEnded bool

	Namespace string
	// Token is the API token of the sidecars, or "".
	Token string
	// PodTokens, unless it is nil, gives each pod the token from its own Secret if the user may read that.
	PodTokens *sidecars.PodTokens
	// Flags make a command use the same runtime directory or kubeconfig.
	Flags []string
	// Environment is zero without -e.
	Environment Environment

	// Examine runs the checks of "dapr doctor". Only a source that is opened for monitoring is sure to have it.
	Examine func(context.Context) []finding.Finding
	// Scheduler connects to the scheduler, until stop is called. It is nil with Addresses.
	Scheduler func(context.Context) (conn *grpc.ClientConn, stop func(), err error)
}

// InCluster reports whether the source is a cluster.
func (s Source) InCluster() bool { return s.Cluster != nil }

// ByAddress reports whether the source has nothing but the HTTP API of the sidecars that the user has named.
func (s Source) ByAddress() bool { return s.Addresses != nil }

// OnMachine reports whether the source is the runtime directory of this machine.
func (s Source) OnMachine() bool { return !s.InCluster() && !s.ByAddress() }

// LogLayout returns the runtime directory for reading the logs of the namespace.
func (s Source) LogLayout() layout.Layout { return s.Layout.ForNamespace(s.Namespace) }

// Sidecars returns those of an app, or of all apps if appID is "". It is an error if there are none.
func (s Source) Sidecars(ctx context.Context, appID string) (sidecars.Set, error) {
	return s.finder().Find(ctx, s.Namespace, appID)
}

// Connect returns a client of the sidecar that takes a call, which works until stop is called.
func (s Source) Connect(ctx context.Context, call sidecarapi.Call) (c sidecarapi.Client, stop func(), err error) {
	found, err := s.finder().FindCallee(ctx, call)
	if err != nil {
		return c, nil, err
	}
	return found.Connect(ctx)
}

// Explain adds to a message about an empty result why an app on this machine lacks a default, and how to get it back.
// An appID of "" means all apps.
func (s Source) Explain(ctx context.Context, message, appID string, what instances.Default) string {
	if !s.OnMachine() {
		return message
	}
	found, _ := s.finder().Find(ctx, s.Namespace, appID) // without sidecars, there is nothing to add
	return found.Explain(message, what)
}

func (s Source) finder() sidecars.Finder {
	return sidecars.Finder{Cluster: s.Cluster, Addresses: s.Addresses, Layout: s.Layout, Token: s.Token, PodTokens: s.PodTokens, KeepEnded: s.KeepEnded}
}

// Namespaces returns the source's own namespace and those that have sidecars, or apps that sleep or have ended, sorted. With an
// error, it returns only its own.
func (s Source) Namespaces(ctx context.Context) ([]string, error) {
	names := []string{s.Namespace}
	found, err := s.finder().List(ctx, "")
	for _, sidecar := range found {
		names = append(names, sidecar.Namespace)
	}
	if err == nil {
		names = append(names, s.Place().idleNamespaces(ctx)...)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// ErrNoMetrics means that a sidecar was started without metrics.
var ErrNoMetrics = errors.New("the sidecar serves no metrics")
