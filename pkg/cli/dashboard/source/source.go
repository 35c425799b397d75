// Package source has the one value through which the dashboard reaches this machine or a cluster.
package source

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/actors"
	"github.com/hyperdapr/dapr/pkg/cli/doctor"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/instances"
)

// Source is one namespace of this machine or of a cluster. Goroutines may share it.
type Source struct {
	// Cluster is nil for this machine.
	Cluster *kubernetes.Client
	// Layout is the runtime folder, and Env the environment of the local service. A cluster needs neither.
	Layout layout.Layout
	Env    []string

	Namespace string
	// Token is the API token of the sidecars, or "".
	Token string
	// Flags make a command use the same runtime folder or kubeconfig.
	Flags []string

	// Examine runs the checks of "dapr doctor".
	Examine func(context.Context) []doctor.Finding
	// Scheduler connects to the scheduler, until stop is called.
	Scheduler func(context.Context) (conn *grpc.ClientConn, stop func(), err error)
}

// InCluster reports whether the source is a cluster.
func (s Source) InCluster() bool { return s.Cluster != nil }

// Sidecars returns those of an app, or of all apps if appID is "". It is an error if there are none.
func (s Source) Sidecars(ctx context.Context, appID string) (actors.Sidecars, error) {
	scope := actors.Scope{Namespace: s.Namespace, AppID: appID, Token: s.Token}
	if s.InCluster() {
		return actors.InCluster(ctx, s.Cluster, scope)
	}
	return actors.OnMachine(s.Layout, scope)
}

// Namespaces returns the source's own namespace and those that have sidecars, sorted. With an error, it
// returns only its own.
func (s Source) Namespaces(ctx context.Context) ([]string, error) {
	names := []string{s.Namespace}
	var err error
	if s.InCluster() {
		var pods []kubernetes.App
		pods, err = s.Cluster.Apps(ctx, "")
		for _, pod := range pods {
			names = append(names, pod.Namespace)
		}
	} else {
		var running []instances.Instance
		running, err = instances.List(s.Layout.Instances())
		for _, i := range running {
			names = append(names, cmp.Or(i.Namespace, "default"))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// ErrNoMetrics means that a sidecar was started without metrics.
var ErrNoMetrics = errors.New("the sidecar serves no metrics")
