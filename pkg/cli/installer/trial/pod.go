package trial

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// name is the container's name, and the prefix of the names of the Job and its pod.
const name = "dapr-trial"

// reduce returns a pod that needs the same of the cluster as a whole one, but runs only c. It has the whole pod's service
// account, pull secrets, nodes, Secrets and ConfigMaps. It has none of its labels, claims, or ports on the node.
func reduce(whole *corev1.Pod, c corev1.Container) *corev1.Pod {
	from := whole.Spec.DeepCopy()
	own := corev1.Container{
		Name: name, Image: c.Image, ImagePullPolicy: c.ImagePullPolicy, Command: c.Command, Args: c.Args,
		// Platforms have rules for these.
		Resources: c.Resources, SecurityContext: c.SecurityContext, LivenessProbe: c.LivenessProbe, ReadinessProbe: c.ReadinessProbe,
	}
	for _, port := range c.Ports {
		port.HostPort = 0
		own.Ports = append(own.Ports, port)
	}
	// The variables get other names, so that none has an effect.
	mounted := make(map[string]bool)
	for _, other := range slices.Concat(from.InitContainers, from.Containers) {
		for _, v := range other.Env {
			if v.ValueFrom != nil && (v.ValueFrom.SecretKeyRef != nil || v.ValueFrom.ConfigMapKeyRef != nil) {
				own.Env = append(own.Env, corev1.EnvVar{Name: fmt.Sprint("TRIAL_", len(own.Env)), ValueFrom: v.ValueFrom})
			}
		}
		for _, source := range other.EnvFrom {
			source.Prefix = "TRIAL_"
			own.EnvFrom = append(own.EnvFrom, source)
		}
		for _, m := range other.VolumeMounts {
			mounted[m.Name] = true
		}
	}
	volumes := slices.DeleteFunc(from.Volumes, func(v corev1.Volume) bool {
		return !mounted[v.Name] || v.Secret == nil && v.ConfigMap == nil && v.Projected == nil
	})
	for _, v := range volumes {
		for _, source := range projections(v) {
			source.Items = slices.DeleteFunc(source.Items, func(f corev1.DownwardAPIVolumeFile) bool { return f.ResourceFieldRef != nil }) // it names a container
		}
		own.VolumeMounts = append(own.VolumeMounts, corev1.VolumeMount{Name: v.Name, MountPath: "/trial/" + v.Name, ReadOnly: true})
	}
	pod := EmptyPod(whole)
	pod.GenerateName = name + "-"
	pod.Spec.Containers = []corev1.Container{own}
	pod.Spec.Volumes = volumes
	pod.Spec.AutomountServiceAccountToken = new(false)
	return pod
}

// EmptyPod returns a pod without containers and volumes that has the service account, pull secrets, security context
// and nodes of a whole one. It runs once, and never becomes ready.
func EmptyPod(whole *corev1.Pod) *corev1.Pod {
	from := whole.Spec.DeepCopy()
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: whole.Namespace},
		Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever, TerminationGracePeriodSeconds: new(int64(1)),
			ServiceAccountName: from.ServiceAccountName, ImagePullSecrets: from.ImagePullSecrets,
			SecurityContext: from.SecurityContext, HostUsers: from.HostUsers, RuntimeClassName: from.RuntimeClassName, Resources: from.Resources,
			NodeSelector: from.NodeSelector, Tolerations: from.Tolerations, SchedulerName: from.SchedulerName, OS: from.OS,
			// Nothing sets this condition, so no Service ever sends the pod a request.
			ReadinessGates: []corev1.PodReadinessGate{{ConditionType: inject.Prefix + "never"}},
		},
	}
	if from.Affinity != nil && from.Affinity.NodeAffinity != nil {
		pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: from.Affinity.NodeAffinity}
	}
	return pod
}

// projections returns the parts of a volume that describe the pod.
func projections(v corev1.Volume) (all []*corev1.DownwardAPIProjection) {
	if v.Projected == nil {
		return nil
	}
	for _, source := range v.Projected.Sources {
		if source.DownwardAPI != nil {
			all = append(all, source.DownwardAPI)
		}
	}
	return all
}

// resemble gives a reduced pod what else a policy may demand of it: the priority class, labels and annotations of the
// whole one. Without ours, it gets no sidecar, and belongs to no app.
func resemble(pod, whole *corev1.Pod) {
	pod.Labels, pod.Annotations = maps.Clone(whole.Labels), maps.Clone(whole.Annotations)
	for _, m := range []map[string]string{pod.Labels, pod.Annotations} {
		maps.DeleteFunc(m, func(key, _ string) bool {
			return strings.HasPrefix(key, inject.Prefix) || strings.HasPrefix(key, corev1.DeprecatedAppArmorBetaContainerAnnotationKeyPrefix) // it names a container
		})
	}
	pod.Spec.PriorityClassName = whole.Spec.PriorityClassName
}
