package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/instances"
)

// atOnce is how many sidecars are asked at the same time.
const atOnce = 16

// Scope selects the sidecars of a namespace.
type Scope struct {
	Namespace string
	// AppID is "" for all apps.
	AppID string
	// Token is the API token of the sidecars, or "".
	Token string
}

// Host names a sidecar.
type Host struct {
	AppID string `json:"appId"`
	// Name is the pod or, on one machine, the process id of the sidecar.
	Name string `json:"host"`
}

type sidecar struct {
	Host
	connect func(context.Context) (c sidecarapi.Client, stop func(), err error)
}

// Sidecars are those that ran at one moment.
type Sidecars struct {
	all   []sidecar
	token string
}

// OnMachine returns the sidecars that run on this machine. It is an error if the scope has none.
func OnMachine(l layout.Layout, scope Scope) (Sidecars, error) {
	s := Sidecars{token: scope.Token}
	running, err := instances.List(l.Instances())
	if err != nil {
		return s, err
	}
	if len(running) == 0 {
		return s, errors.New(`no app runs on this machine: start one with "dapr run", or use --kubernetes for a cluster`)
	}
	running = slices.DeleteFunc(running, func(i instances.Instance) bool { return cmp.Or(i.Namespace, "default") != scope.Namespace })
	if len(running) == 0 {
		return s, fmt.Errorf("no app on this machine runs in the namespace %s; give another with --namespace", scope.Namespace)
	}
	for _, i := range running {
		if scope.AppID == "" || i.AppID == scope.AppID {
			s.all = append(s.all, sidecar{Host{i.AppID, strconv.Itoa(i.PID)}, func(context.Context) (sidecarapi.Client, func(), error) {
				return sidecarapi.Of(i), func() {}, nil
			}})
		}
	}
	if len(s.all) == 0 {
		return s, sidecarapi.AppNotFound(scope.AppID, running)
	}
	return s, nil
}

// InCluster returns the sidecars in a cluster, which it reaches through the API server. It is an error if the
// scope has none.
func InCluster(ctx context.Context, cluster *kubernetes.Client, scope Scope) (Sidecars, error) {
	s := Sidecars{token: scope.Token}
	apps, err := cluster.Apps(ctx, scope.Namespace)
	if err != nil {
		return s, err
	}
	// After a restart, calls must go to a new pod. The old ones can still have actors and events.
	ending := slices.DeleteFunc(slices.Clone(apps), func(app kubernetes.App) bool { return !app.Ending() })
	for _, app := range append(slices.DeleteFunc(apps, kubernetes.App.Ending), ending...) {
		if app.Running() && (scope.AppID == "" || app.ID == scope.AppID) {
			s.all = append(s.all, sidecar{Host{app.ID, app.Pod}, func(ctx context.Context) (sidecarapi.Client, func(), error) {
				address, stop, err := cluster.ForwardSidecar(ctx, app)
				return sidecarapi.At(address), stop, err
			}})
		}
	}
	if len(s.all) > 0 {
		return s, nil
	}
	if scope.AppID != "" {
		if _, err := cluster.FindApp(ctx, scope.Namespace, scope.AppID, ""); err != nil { // it names the apps that exist
			return s, err
		}
	}
	return s, fmt.Errorf(`no such pod runs in the namespace %s; give another with --namespace, or see "dapr list -k -A"`, scope.Namespace)
}

// ask calls one sidecar. The error names it.
func ask[T any](ctx context.Context, s sidecar, token string, call func(sidecarapi.Client) (T, error)) (answer T, err error) {
	c, stop, err := s.connect(ctx)
	if err == nil {
		defer stop()
		c.Token = token
		answer, err = call(c)
	}
	if err != nil {
		err = fmt.Errorf("app %s (%s): %w", s.AppID, s.Name, err)
	}
	return answer, err
}

// askAll returns an answer for each sidecar, and the errors of those that have failed.
func askAll[T any](ctx context.Context, s Sidecars, call func(sidecarapi.Client) (T, error)) ([]T, error) {
	answers, errs := make([]T, len(s.all)), make([]error, len(s.all))
	var group errgroup.Group
	group.SetLimit(atOnce)
	for i, one := range s.all {
		group.Go(func() error {
			answers[i], errs[i] = ask(ctx, one, s.token, call)
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	return answers, errors.Join(errs...)
}

// AppIDs returns the apps of the sidecars, sorted.
func (s Sidecars) AppIDs() []string {
	var ids []string
	for _, one := range s.all {
		ids = append(ids, one.AppID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Connect returns a client of the first sidecar that is ready for calls, or else of the last one, whose answers
// then say what is wrong. The client works until stop is called.
func (s Sidecars) Connect(ctx context.Context) (c sidecarapi.Client, stop func(), err error) {
	for i, one := range s.all {
		if c, stop, err = one.connect(ctx); err != nil {
			continue
		}
		c.Token = s.token
		if i == len(s.all)-1 {
			break
		}
		if ready, _, _ := c.Outbound(ctx); ready {
			break
		}
		stop()
	}
	return c, stop, err
}
