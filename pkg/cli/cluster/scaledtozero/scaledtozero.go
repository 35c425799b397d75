// Package scaledtozero finds the apps of a cluster that are scaled to zero, and the work that waits for them.
package scaledtozero

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	appsv1 "k8s.io/client-go/kubernetes/typed/apps/v1"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// listTimeout limits the requests to the API server.
const listTimeout = 30 * time.Second

// App is an app whose Deployments and StatefulSets all have zero replicas.
type App struct {
	Namespace, ID string
	// Port is "" if the app does not listen on a port.
	Port string
	// Workload names the oldest of them for kubectl, such as "deployment/orders". Created is when it was created.
	Workload string
	Created  time.Time
	// Demand is nil until AddDemand has asked the scheduler.
	Demand *Demand
}

// List returns the sleeping apps of a namespace, or of all if it is "", sorted. It leaves out those for which hasPod
// reports true: a pod outlives its workload's scale-down for a while, and can belong to a workload of another kind.
func List(ctx context.Context, client appsv1.AppsV1Interface, namespace string, hasPod func(namespace, id string) bool) ([]App, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	deployments, err := client.Deployments(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the Deployments: %w", err)
	}
	sets, err := client.StatefulSets(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the StatefulSets: %w", err)
	}

	apps, awake := make(map[name]App), make(map[name]bool)
	add := func(kind string, own *metav1.ObjectMeta, replicas *int32, template *corev1.PodTemplateSpec) {
		n := name{own.Namespace, inject.AppID(template.Annotations)}
		if n.id == "" || !inject.Enabled(template.Annotations) || own.DeletionTimestamp != nil {
			return
		}
		if replicas == nil || *replicas > 0 {
			awake[n] = true
		} else if other, ok := apps[n]; !ok || own.CreationTimestamp.Time.Before(other.Created) {
			apps[n] = App{
				Namespace: n.namespace, ID: n.id, Port: template.Annotations[inject.Prefix+"app-port"],
				Workload: kind + "/" + own.Name, Created: own.CreationTimestamp.Time,
			}
		}
	}
	for i := range deployments.Items {
		d := &deployments.Items[i]
		add("deployment", &d.ObjectMeta, d.Spec.Replicas, &d.Spec.Template)
	}
	for i := range sets.Items {
		s := &sets.Items[i]
		add("statefulset", &s.ObjectMeta, s.Spec.Replicas, &s.Spec.Template)
	}
	maps.DeleteFunc(apps, func(n name, _ App) bool { return awake[n] || hasPod(n.namespace, n.id) })
	return slices.SortedFunc(maps.Values(apps), func(a, b App) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.ID, b.ID))
	}), nil
}

type name struct{ namespace, id string }

// ScaleCommand returns the command that starts one replica.
func (a App) ScaleCommand() string {
	return fmt.Sprintf("kubectl scale -n %s %s --replicas=1", a.Namespace, a.Workload)
}

// WithKEDA says how to start an app that KEDA would scale down again after ScaleCommand.
const WithKEDA = "If KEDA scales it, annotate its ScaledObject with autoscaling.keda.sh/paused-replicas=1 instead, and remove that afterwards"

// Refuse returns an *Error if an app without a running pod is asleep, or any app if id is "". It returns nil if it
// cannot tell, so that the caller gives its own error.
func Refuse(ctx context.Context, client appsv1.AppsV1Interface, namespace, id string) error {
	apps, _ := List(ctx, client, namespace, func(_, other string) bool { return id != "" && other != id })
	if len(apps) == 0 {
		return nil
	}
	return &Error{apps[0]}
}

// Error reports that an operation needs a sidecar of a sleeping app.
type Error struct{ App App }

func (e *Error) Error() string {
	return fmt.Sprintf("the app %s is asleep, so it has no sidecar; start one with %q. %s", e.App.ID, e.App.ScaleCommand(), WithKEDA)
}
