package kubernetes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// PodEnded reports whether no container of a pod will run again, such as after an eviction or the completion of a Job.
// Such a pod stays until somebody deletes it.
func PodEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded
}

// PodActive reports whether a pod has not ended and is not terminating. It may still be pending.
func PodActive(pod *corev1.Pod) bool { return pod.DeletionTimestamp == nil && !PodEnded(pod) }

// PodReady reports whether Kubernetes sends requests to a pod. On a lost node, only the condition changes, and not the
// status of the containers.
func PodReady(pod *corev1.Pod) bool {
	hasUnreadyContainer := slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return !c.Ready })
	isUnready := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status != corev1.ConditionTrue
	})
	return PodActive(pod) && pod.Status.Phase == corev1.PodRunning && !hasUnreadyContainer && !isUnready
}
