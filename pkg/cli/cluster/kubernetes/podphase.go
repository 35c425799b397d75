package kubernetes

import corev1 "k8s.io/api/core/v1"

// PodEnded reports whether no container of a pod will run again, such as after an eviction or the completion of a Job.
// Such a pod stays until somebody deletes it.
func PodEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded
}

// PodActive reports whether a pod has not ended and is not terminating. It may still be pending.
func PodActive(pod *corev1.Pod) bool { return pod.DeletionTimestamp == nil && !PodEnded(pod) }
