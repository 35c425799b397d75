package installation

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// The namespaces that "dapr init -k" uses unless the user names one.
const (
	DefaultNamespace = "dapr-system"
	// FallbackNamespace is for clusters that deny writes in DefaultNamespace, as AKS Automatic does.
	FallbackNamespace = "dapr-control-plane"
)

const (
	// TrustBundle is the name of the Secret with the certificate authority, and of the ConfigMap with its public part.
	TrustBundle = "dapr-trust-bundle"
	// namespaceVariable gives a sidecar the namespace of its control plane.
	namespaceVariable = "DAPR_CONTROLPLANE_NAMESPACE"
	// sampledSidecars is the number of pods of a namespace that are read for that variable.
	sampledSidecars = 20
)

// Services are the values of the label "app" on control plane pods. Old releases call the placement service dapr-placement.
var Services = []string{
	"dapr-operator", "dapr-sentry", "dapr-placement", "dapr-placement-server", "dapr-sidecar-injector", "dapr-scheduler-server",
}

// ServicePods selects the pods of all Services.
func ServicePods() metav1.ListOptions {
	return metav1.ListOptions{LabelSelector: "app in (" + strings.Join(Services, ",") + ")"}
}

// A Search returns the namespaces that have some part of a control plane, sorted. For a user who may not read all
// namespaces, it looks into those of "dapr init -k", into hints, and into those that the sidecars in hints name. If it
// finds nothing there, it returns the cluster's refusal, because a control plane may exist elsewhere.
type Search func(ctx context.Context, cluster clientset.Interface, hints ...string) ([]string, error)

// Running is the Search for the pods of a control plane.
func Running(ctx context.Context, cluster clientset.Interface, hints ...string) ([]string, error) {
	return search(ctx, cluster, hints, func(namespace string) (found []string, _ error) {
		pods, err := cluster.CoreV1().Pods(namespace).List(ctx, ServicePods())
		if err != nil {
			return nil, err
		}
		for i := range pods.Items {
			found = append(found, pods.Items[i].Namespace)
		}
		return found, nil
	})
}

// Remains is the Search for the certificate authority of a control plane. An uninstallation leaves it in the namespace,
// together with the scheduler's volumes.
func Remains(ctx context.Context, cluster clientset.Interface, hints ...string) ([]string, error) {
	return search(ctx, cluster, hints, func(namespace string) (found []string, _ error) {
		secrets, err := cluster.CoreV1().Secrets(namespace).List(ctx, metav1.ListOptions{
			FieldSelector: "metadata.name=" + TrustBundle, LabelSelector: ControlPlaneSelector,
		})
		if err != nil {
			return nil, err
		}
		for i := range secrets.Items {
			found = append(found, secrets.Items[i].Namespace)
		}
		return found, nil
	})
}

// search implements a Search. look gets a namespace, or "" for all.
func search(ctx context.Context, cluster clientset.Interface, hints []string, look func(namespace string) ([]string, error)) ([]string, error) {
	found, refusal := look(metav1.NamespaceAll)
	if !apierrors.IsForbidden(refusal) {
		return distinct(found), refusal
	}
	for _, namespace := range distinct(slices.Concat([]string{DefaultNamespace, FallbackNamespace}, hints, ofSidecars(ctx, cluster, hints...))) {
		more, err := look(namespace)
		if err != nil && !apierrors.IsForbidden(err) {
			return nil, err
		}
		found = append(found, more...)
	}
	if len(found) == 0 {
		return nil, refusal
	}
	return distinct(found), nil
}

// ofSidecars returns the namespaces of the control planes that the sidecars in some namespaces use, sorted. It skips
// the namespaces whose pods it cannot list.
func ofSidecars(ctx context.Context, cluster clientset.Interface, namespaces ...string) (found []string) {
	for _, namespace := range distinct(namespaces) {
		pods, err := cluster.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: inject.LabelInjected, Limit: sampledSidecars})
		if err != nil {
			continue
		}
		for i := range pods.Items {
			found = append(found, controlPlaneOf(&pods.Items[i].Spec))
		}
	}
	return distinct(found)
}

// controlPlaneOf returns "" for a pod without a sidecar.
func controlPlaneOf(pod *corev1.PodSpec) string {
	for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, variable := range container.Env {
			if variable.Name == namespaceVariable {
				return variable.Value
			}
		}
	}
	return ""
}

// distinct returns each namespace once, sorted, and without "".
func distinct(namespaces []string) []string {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(namespaces))), func(name string) bool { return name == "" })
}

// Serving returns the namespaces of the control planes that a command about the apps of a namespace may mean. apps is
// "" for a command about a whole control plane, and own is the namespace of the kubeconfig's context. Of several control
// planes, it prefers the one that the apps use, and then the one in DefaultNamespace.
func Serving(ctx context.Context, cluster clientset.Interface, apps, own string) ([]string, error) {
	found, err := Running(ctx, cluster, apps, own)
	if apierrors.IsForbidden(err) {
		// The user cannot see the control plane, but its name is of use in a manifest and in an error.
		if found = ofSidecars(ctx, cluster, apps, own); len(found) > 0 {
			err = nil
		}
	}
	if len(found) <= 1 {
		return found, err
	}
	if used := ofSidecars(ctx, cluster, apps); len(used) == 1 && slices.Contains(found, used[0]) {
		return used, nil
	}
	if slices.Contains(found, DefaultNamespace) {
		return []string{DefaultNamespace}, nil
	}
	return found, nil
}

// Ambiguous returns the error for a command that needs one control plane, and has found several. flag chooses one.
func Ambiguous(namespaces []string, flag string) error {
	last := len(namespaces) - 1
	return fmt.Errorf("there are control planes in the namespaces %s and %s; choose one with %s", strings.Join(namespaces[:last], ", "), namespaces[last], flag)
}
