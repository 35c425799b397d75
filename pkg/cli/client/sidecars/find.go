// Package sidecars finds the sidecars of this machine, of a cluster or at given addresses, and connects to their HTTP API.
package sidecars

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// Finder looks for sidecars in a cluster, at addresses or, if both are nil, in the registry of a runtime directory.
// A command does not make one: it gets a source from its Factory.
type Finder struct {
	Cluster   *kubernetes.Client
	Addresses *addressed.List
	Layout    layout.Layout
	// Token is the API token of the sidecars, or "".
	Token string
	// PodTokens, unless it is nil, gives each pod the token from its own Secret if the user may read that.
	PodTokens *PodTokens
	// KeepEnded leaves the registry entries of killed sidecars in place, which a search removes otherwise.
	KeepEnded bool
}

// running returns the sidecars of this machine, sorted by app.
func (f Finder) running() (all []instances.Instance, err error) {
	if !f.KeepEnded {
		return instances.List(f.Layout.Instances())
	}
	entries, err := instances.Inspect(f.Layout.Instances())
	for _, e := range entries {
		if e.Alive && e.Err == nil {
			all = append(all, e.Instance)
		}
	}
	slices.SortStableFunc(all, func(a, b instances.Instance) int { return cmp.Compare(a.AppID, b.AppID) })
	return all, err
}

// List returns the sidecars of a namespace, or of all if it is "", sorted by app. It includes pods that do not run.
func (f Finder) List(ctx context.Context, namespace string) (Set, error) {
	var all Set
	if f.Cluster != nil {
		pods, err := f.Cluster.Apps(ctx, namespace)
		for _, pod := range pods {
			all = append(all, f.OfPod(pod))
		}
		return all, err
	}
	all, err := f.selfHosted(ctx)
	return slices.DeleteFunc(all, func(s Sidecar) bool { return namespace != "" && s.Namespace != namespace }), err
}

func (f Finder) selfHosted(ctx context.Context) (Set, error) {
	if f.Addresses != nil {
		return f.atAddresses(ctx)
	}
	running, err := f.running()
	return f.ofInstances(running), err
}

// Find returns the running sidecars of an app, or of all apps if appID is "". If there are none, the error says
// what runs instead.
func (f Finder) Find(ctx context.Context, namespace, appID string) (Set, error) {
	if f.Cluster != nil {
		return f.findPods(ctx, namespace, appID)
	}
	if f.Addresses != nil {
		return f.findAtAddresses(ctx, namespace, appID)
	}
	running, err := f.running()
	if err != nil {
		return nil, err
	}
	found, err := choose(running, namespace, appID)
	if err != nil {
		return nil, apps.ExplainMissing(f.Layout.Instances(), sidecarapi.Namespace{Name: namespace, Only: true}, appID, err)
	}
	return f.ofInstances(found), nil
}

// choose is Find among the sidecars of this machine.
func choose(running []instances.Instance, namespace, appID string) ([]instances.Instance, error) {
	if len(running) == 0 {
		return nil, errors.New(`no app runs on this machine: start one with "dapr run", or use --kubernetes for a cluster, or --sidecars for containers`)
	}
	var namespaces []string
	for _, i := range running {
		namespaces = append(namespaces, cmp.Or(i.Namespace, "default"))
	}
	slices.Sort(namespaces)
	running = slices.DeleteFunc(running, func(i instances.Instance) bool { return cmp.Or(i.Namespace, "default") != namespace })
	if len(running) == 0 {
		return nil, fmt.Errorf("no app on this machine runs in the namespace %s; give another with --namespace: %s", namespace, strings.Join(slices.Compact(namespaces), ", "))
	}
	if appID == "" {
		return running, nil
	}
	return sidecarapi.Namespace{Name: namespace}.Choose(running, appID)
}

// FindCallee returns the sidecars that can take a call. On this machine, call.Namespace can allow an app of another
// namespace.
func (f Finder) FindCallee(ctx context.Context, call sidecarapi.Call) (Set, error) {
	switch {
	case f.Cluster != nil:
		return f.findPods(ctx, call.Namespace.Name, call.AppID)
	case f.Addresses != nil:
		found, err := f.findAtAddresses(ctx, call.Namespace.Name, call.AppID)
		return preferReadyApp(ctx, found), err
	case call.SocketDir != "":
		return f.ofInstances([]instances.Instance{{AppID: call.AppID, SocketDir: call.SocketDir}}), nil
	}
	running, err := f.running()
	if err != nil {
		return nil, err
	}
	found, err := call.Namespace.Choose(running, call.AppID)
	if errors.Is(err, sidecarapi.ErrAppNotFound) {
		err = apps.ExplainMissing(f.Layout.Instances(), call.Namespace, call.AppID, err)
	}
	return f.ofInstances(found), err
}

func (f Finder) findPods(ctx context.Context, namespace, appID string) (Set, error) {
	all, err := f.List(ctx, namespace)
	if err != nil {
		return nil, err
	}
	var ready, starting, ending Set
	for _, s := range all {
		switch {
		case !s.Pod.Running() || appID != "" && s.AppID != appID:
		case s.Pod.Ending():
			ending = append(ending, s)
		case s.Pod.Ready():
			ready = append(ready, s)
		default:
			starting = append(starting, s)
		}
	}
	// During a rollout, calls must go to a pod that is ready and stays. The others can still have actors and events.
	if found := slices.Concat(ready, starting, ending); len(found) > 0 {
		return found, nil
	}
	if err := scaledtozero.Refuse(ctx, f.Cluster.Clientset.AppsV1(), namespace, appID); err != nil {
		return nil, err
	}
	if appID == "" {
		return nil, fmt.Errorf(`no such pod runs in the namespace %s; give another with --namespace, or see "dapr list -k -A"`, namespace)
	}
	if _, err := f.Cluster.FindApp(ctx, namespace, appID, ""); err != nil { // it names the apps that exist
		return nil, err
	}
	return nil, fmt.Errorf(`no pod of the app %s runs in the namespace %s; "dapr doctor -k" may say why`, appID, namespace)
}

// OfPod returns the sidecar of a pod of the cluster.
func (f Finder) OfPod(pod kubernetes.App) Sidecar {
	return Sidecar{Host: Host{pod.ID, pod.Pod}, Namespace: pod.Namespace, Pod: pod, finder: f}
}

func (f Finder) ofInstances(running []instances.Instance) Set {
	all := make(Set, len(running))
	for n, i := range running {
		all[n] = Sidecar{Host: Host{i.AppID, strconv.Itoa(i.PID)}, Namespace: cmp.Or(i.Namespace, "default"), Instance: i, finder: f}
	}
	return all
}
