package trial

import (
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// Command runs the first container of a control plane's pod once, with other arguments, and returns why it has failed.
// It uses the Namespace, Timeout and Warn of the options.
//
// The pod keeps what it may need to reach a server: its variables, its other containers such as a proxy, its labels
// for network policies, and its volumes. It gets no claim of a StatefulSet.
func Command(ctx context.Context, cluster *kubernetes.Client, o Options, template *corev1.PodTemplateSpec, args []string) error {
	ctx = kubernetes.WithWarnings(ctx, func(string) {})
	t := &trial{Options: o, cluster: cluster, quotesLog: true}
	if err := t.permitted(ctx, o.Namespace); err != nil {
		return err
	}
	from := template.Spec.DeepCopy()
	pod := EmptyPod(&corev1.Pod{Spec: *from})
	pod.Namespace, pod.GenerateName = o.Namespace, name+"-"
	pod.Labels, pod.Annotations = maps.Clone(template.Labels), template.Annotations
	delete(pod.Labels, "app") // Services, disruption budgets and anti-affinity select by this label
	pod.Spec.PriorityClassName = from.PriorityClassName
	pod.Spec.InitContainers, pod.Spec.Volumes = from.InitContainers, from.Volumes
	pod.Spec.Containers = commandLast(from.Containers, args)
	for _, c := range slices.Concat(from.InitContainers, from.Containers) {
		for _, m := range c.VolumeMounts {
			if !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name }) {
				pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: m.Name, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
			}
		}
	}
	return t.runJob(ctx, pod)
}

// commandLast gives the first container the arguments, and moves it to the end. The kubelet pulls and starts containers
// in order, so the command does not spend its wait for a proxy while that proxy's image is pulled.
func commandLast(containers []corev1.Container, args []string) []corev1.Container {
	command := containers[0]
	command.Name = name
	command.Args = args
	return append(slices.Clone(containers[1:]), command)
}
