package doctor

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// startTime is how long a new pod may take to become ready, unless a startup probe allows more.
const startTime = time.Minute

// isReplica reports whether a pod serves an app for as long as it exists, unlike the pod of a Job.
func isReplica(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOf(pod)
	isOfJob := owner != nil && owner.Kind == "Job"
	runsOnce := pod.Spec.RestartPolicy == corev1.RestartPolicyNever || pod.Spec.RestartPolicy == corev1.RestartPolicyOnFailure
	return (inject.Enabled(pod.Annotations) || inject.HasSidecar(pod)) && !isOfJob && !runsOnce && !kubernetes.PodEnded(pod)
}

func countReady(pods []*corev1.Pod) (n int) {
	for _, pod := range pods {
		if kubernetes.PodReady(pod) {
			n++
		}
	}
	return n
}

// hasFailed reports whether a container cannot be created, or keeps exiting. One restart is common while a pod starts.
func hasFailed(pod *corev1.Pod) bool {
	return slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(c corev1.ContainerStatus) bool {
		isStuck := c.State.Waiting != nil && !slices.Contains([]string{"", "ContainerCreating", "PodInitializing"}, c.State.Waiting.Reason)
		return isStuck || !c.Ready && c.RestartCount > 1
	})
}

// isStarting reports whether a pod, or the successor that waits for its end, may still become ready by itself.
func (s *snapshot) isStarting(pod *corev1.Pod) bool {
	if end := pod.DeletionTimestamp; end != nil {
		return s.Now().Sub(end.Time) < startTime
	}
	inStartupProbe := slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.Name != inject.ContainerName && c.State.Running != nil && c.RestartCount == 0 && c.Started != nil && !*c.Started
	})
	return !hasFailed(pod) && (s.Now().Sub(pod.CreationTimestamp.Time) < startTime || inStartupProbe)
}
