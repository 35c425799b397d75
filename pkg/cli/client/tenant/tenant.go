// Package tenant serves a user whose rights end at one namespace of a cluster. Such a user cannot reach the control
// plane, so the package asks the namespace's own sidecars, through the routes that their apps have too.
package tenant

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// askTimeout is the time in which a sidecar must say how it is connected.
const askTimeout = 10 * time.Second

// Forbidden reports whether the cluster has refused a request because the user lacks a permission.
func Forbidden(err error) bool {
	missing := (*kubernetes.MissingPermissionsError)(nil)
	return apierrors.IsForbidden(err) || errors.As(err, &missing)
}

// Namespace returns the namespace that the user has given, or else that of the kubeconfig's context.
func Namespace(cluster *kubernetes.Client, given string) string {
	return cmp.Or(given, cluster.Namespace())
}

// Apps is like cluster.Apps. If the user may not list the pods, the error says how to choose another namespace.
func Apps(ctx context.Context, cluster *kubernetes.Client, namespace string) ([]kubernetes.App, error) {
	apps, err := cluster.Apps(ctx, namespace)
	return apps, Explain(err)
}

// Explain adds to the refusal of a request for one namespace how to choose another. It returns other errors as they are.
func Explain(err error) error {
	if Forbidden(err) {
		return fmt.Errorf("%w; give your own namespace with --namespace", err)
	}
	return err
}

// Link is the state of a sidecar's connection to a service of the control plane.
type Link string

// The states of a connection.
const (
	Connected    Link = "Connected"
	Disconnected Link = "Disconnected"
	// Off means that the sidecar has no address of the service.
	Off Link = "Off"
	// Idle means that the sidecar is not connected to placement, and hosts no actors.
	Idle Link = "Idle"
	// Unknown means that the sidecar could not be asked.
	Unknown Link = "Unknown"
)

// Sidecar is a pod's sidecar with its connections.
type Sidecar struct {
	kubernetes.App
	// Version is "" if the sidecar could not be asked.
	Version              string
	Placement, Scheduler Link
	// Err says why a sidecar that is ready could not be asked.
	Err error
}

// Sidecars asks the sidecars of a namespace for their connections. It leaves out pods that end or have ended.
// token is their API token, or "".
func Sidecars(ctx context.Context, cluster *kubernetes.Client, namespace, token string) ([]Sidecar, error) {
	return SidecarsOf(ctx, sidecars.Finder{Cluster: cluster, Token: token}, namespace)
}

// SidecarsOf is like Sidecars, with the cluster and the tokens of a finder.
func SidecarsOf(ctx context.Context, finder sidecars.Finder, namespace string) ([]Sidecar, error) {
	apps, err := Apps(ctx, finder.Cluster, namespace)
	apps = slices.DeleteFunc(apps, func(app kubernetes.App) bool { return app.Ending() || app.Ended() })
	all := make([]Sidecar, len(apps))
	var group panics.Group
	group.SetLimit(sidecars.AtOnce)
	for i, app := range apps {
		all[i] = Sidecar{App: app, Placement: Unknown, Scheduler: Unknown}
		if !app.Running() {
			continue
		}
		group.Go(func() error {
			if err := all[i].ask(ctx, finder); app.Ready() {
				all[i].Err = err
			}
			return nil
		})
	}
	_ = group.Wait() // the errors are in all
	return all, err
}

func (s *Sidecar) ask(ctx context.Context, finder sidecars.Finder) error {
	ctx, cancel := context.WithTimeout(sidecarapi.Untraced(ctx), askTimeout)
	defer cancel()
	c, stop, err := finder.OfPod(s.App).Connect(ctx)
	if err != nil {
		return err
	}
	defer stop()
	m, err := c.Metadata(ctx)
	if err != nil {
		return err
	}
	s.Version = m.Version
	switch {
	case m.Actors.Placement == "placement: connected":
		s.Placement = Connected
	case m.Actors.Status == "DISABLED":
		s.Placement = Off
	case len(m.Actors.Hosted) == 0:
		s.Placement = Idle
	default:
		s.Placement = Disconnected
	}
	switch {
	case len(m.Scheduler.Connected) > 0:
		s.Scheduler = Connected
	case !s.HasScheduler():
		s.Scheduler = Off
	default:
		s.Scheduler = Disconnected
	}
	return nil
}

// WhyNoScheduler returns a short reason for the failure of a request to the scheduler.
func WhyNoScheduler(err error) string {
	if Forbidden(err) {
		return "you may not reach the scheduler"
	}
	return err.Error()
}
