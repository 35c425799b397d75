// Package transferpod is the appstate.Site of an app in a cluster. It runs the transfer sidecar in a short-lived pod,
// which it derives from the app's workload, and needs permissions only in the app's namespace.
package transferpod

import (
	"context"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/hyperdapr/dapr/pkg/cli/backup/appstate"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// requestTimeout limits the requests of one step to the API server.
const requestTimeout = 30 * time.Second

// Options choose the app.
type Options struct {
	Namespace, AppID string
	// Stores are the state stores that are moved. Empty means all.
	Stores []string
	// Warn prints a warning. It must not be nil.
	Warn func(format string, args ...any)
}

// Site is one app in a cluster.
type Site struct {
	Options
	cluster  *kubernetes.Client
	workload trial.Workload
	// components are the Component resources in the namespace.
	components []*resource.Component

	// job is nil until Start has created it. running is true once its sidecar has been ready.
	job     *batchv1.Job
	running bool
	// cleanups end what Start has begun in this process.
	cleanups []func()
}

var _ appstate.Site = (*Site)(nil)

// Open finds the app's workload. It fails if the user lacks a permission, or if another pod cannot reach the data.
func Open(ctx context.Context, cluster *kubernetes.Client, o Options) (*Site, error) {
	// A login program may wait for the user, so the first requests have no timeout.
	if err := cluster.RequirePermissions(ctx, permissions(o.Namespace)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	workloads, err := trial.Workloads(ctx, cluster, o.Namespace)
	if err != nil {
		return nil, err
	}
	workloads = slices.DeleteFunc(workloads, func(w trial.Workload) bool { return inject.AppID(w.Pod.Annotations) != o.AppID })
	if len(workloads) == 0 {
		return nil, fmt.Errorf("the namespace %s has no Deployment, StatefulSet or CronJob of the app %q; deploy the app with zero replicas, or check --app-id and --namespace",
			o.Namespace, o.AppID)
	}
	s := &Site{Options: o, cluster: cluster, workload: workloads[0]}
	if len(workloads) > 1 {
		s.Warn("The app has %d workloads. The transfer uses the settings of %s", len(workloads), s.workload)
	}
	if err := s.readComponents(ctx); err != nil {
		return nil, err
	}
	if err := s.checkStorage(); err != nil {
		return nil, err
	}
	return s, nil
}

// permissions leaves out those for events, logs and network policies, which only explain a failure.
func permissions(namespace string) (all []kubernetes.Permission) {
	add := func(verb, group string, resources ...string) {
		for _, name := range resources {
			all = append(all, kubernetes.Permission{Verb: verb, Group: group, Resource: name, Namespace: namespace})
		}
	}
	add("list", "", "pods", "services")
	add("create", "", "pods/portforward")
	add("list", "apps", "deployments", "replicasets", "statefulsets", "daemonsets")
	add("list", "autoscaling", "horizontalpodautoscalers")
	add("list", "batch", "cronjobs")
	add("list", resource.Group, kubernetes.Components)
	for _, verb := range []string{"list", "create", "patch", "delete"} {
		add(verb, "batch", "jobs")
	}
	return all
}
