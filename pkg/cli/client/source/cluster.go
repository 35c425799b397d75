package source

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
)

// ErrStopInCluster is the error of stopping an app of a cluster.
var ErrStopInCluster = errors.New("in a cluster, Kubernetes stops apps: use kubectl")

// cluster is the Place of a Kubernetes cluster.
type cluster struct{ remote }

func (c cluster) Reach(ctx context.Context) error {
	_, err := c.Cluster.ServerVersion(ctx)
	return err
}

func (c cluster) Restart(ctx context.Context, id string) error {
	return c.Cluster.RestartApp(ctx, c.Namespace, id, time.Now(), nil)
}

func (cluster) Stop(context.Context, string) error { return ErrStopInCluster }

func (c cluster) Sleeping(ctx context.Context, runs func(id string) bool) []scaledtozero.App {
	sleepers, _ := scaledtozero.List(ctx, c.Cluster.Clientset.AppsV1(), c.Namespace, func(_, id string) bool { return runs(id) })
	return sleepers
}

func (c cluster) replica(sidecar sidecars.Sidecar) Replica {
	pod := sidecar.Pod
	r := Replica{Started: pod.Created, MetricsPort: pod.MetricsPort(), joinable: pod.Joinable()}
	r.AppPort, _ = strconv.Atoi(pod.Port) // 0 without a port
	switch {
	case pod.Running():
	case pod.Succeeded():
		r.Phase = PodCompleted
	default:
		r.Phase = PodNotRunning
	}
	if !pod.Ending() {
		r.Exit = pod.Exit()
	}
	r.PodUnready = pod.Running() && !pod.Ready() && !pod.Ending()
	r.metrics = func(ctx context.Context) ([]byte, error) {
		forward, err := portforward.Open(ctx, c.Cluster.Config(), pod.Namespace, pod.Pod)
		if err != nil {
			return nil, err
		}
		defer forward.Close()
		return readMetrics(ctx, forward.To(pod.MetricsPort()))
	}
	return r
}

func (c cluster) namespacesOf(ctx context.Context, id string) (namespaces []string) {
	// An app keeps its Service while it has no pods.
	named := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("metadata.name", id+"-dapr").String()}
	services, err := c.Cluster.Clientset.CoreV1().Services("").List(ctx, named)
	if err != nil {
		return nil
	}
	for i := range services.Items {
		if service := &services.Items[i]; strings.TrimSuffix(service.Name, "-dapr") == id {
			namespaces = append(namespaces, service.Namespace)
		}
	}
	return namespaces
}

func (c cluster) idleNamespaces(ctx context.Context) (names []string) {
	// The namespaces with pods are useful without these, and a name may come twice.
	sleepers, _ := scaledtozero.List(ctx, c.Cluster.Clientset.AppsV1(), "", func(string, string) bool { return false })
	for _, app := range sleepers {
		names = append(names, app.Namespace)
	}
	return names
}

func (cluster) flagsFor([]string) (flags []string, ok bool) { return []string{"-k"}, true }
