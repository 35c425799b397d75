package trial

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const secretsStoreDriver = "secrets-store.csi.k8s.io"

var secretProviderClasses = schema.GroupVersionResource{Group: "secrets-store.csi.x-k8s.io", Version: "v1", Resource: "secretproviderclasses"}

// SyncedSecrets returns a function that reports whether the Secrets Store CSI driver creates a Secret for the pod. Such
// a Secret exists only while some pod mounts the driver's volume. With an error, the function is true for every name.
func SyncedSecrets(ctx context.Context, cluster *kubernetes.Client, pod *corev1.Pod) (isSynced func(name string) bool, err error) {
	var names []string
	for _, v := range pod.Spec.Volumes {
		if !SyncsSecrets(&pod.Spec, v) {
			continue
		}
		className := v.CSI.VolumeAttributes["secretProviderClass"]
		class, err := cluster.Dynamic.Resource(secretProviderClasses).Namespace(pod.Namespace).Get(ctx, className, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return func(string) bool { return true }, fmt.Errorf("read the SecretProviderClass %s: %w", className, err)
		}
		objects, _, _ := unstructured.NestedSlice(class.Object, "spec", "secretObjects")
		for _, o := range objects {
			fields, _ := o.(map[string]any)
			if name, ok := fields["secretName"].(string); ok {
				names = append(names, name)
			}
		}
	}
	return func(name string) bool { return slices.Contains(names, name) }, nil
}

// SyncsSecrets reports whether the Secrets Store CSI driver sets up a volume of the pod, and so may create Secrets.
func SyncsSecrets(pod *corev1.PodSpec, v corev1.Volume) bool {
	return v.CSI != nil && v.CSI.Driver == secretsStoreDriver && mounts(pod, v.Name)
}

// mounts reports whether a container mounts the volume. The kubelet sets up no others.
func mounts(pod *corev1.PodSpec, volume string) bool {
	return slices.ContainsFunc(slices.Concat(pod.InitContainers, pod.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume })
	})
}

// makeOptional lets a pod start without the chosen Secrets.
func makeOptional(pod *corev1.PodSpec, chosen func(name string) bool) {
	relax := func(name string, optional **bool) {
		if chosen(name) {
			*optional = new(true)
		}
	}
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, v := range c.Env {
			if v.ValueFrom != nil && v.ValueFrom.SecretKeyRef != nil {
				relax(v.ValueFrom.SecretKeyRef.Name, &v.ValueFrom.SecretKeyRef.Optional)
			}
		}
		for _, source := range c.EnvFrom {
			if source.SecretRef != nil {
				relax(source.SecretRef.Name, &source.SecretRef.Optional)
			}
		}
	}
	for _, v := range pod.Volumes {
		if v.Secret != nil {
			relax(v.Secret.SecretName, &v.Secret.Optional)
		}
		if v.Projected == nil {
			continue
		}
		for _, source := range v.Projected.Sources {
			if source.Secret != nil {
				relax(source.Secret.Name, &source.Secret.Optional)
			}
		}
	}
}
