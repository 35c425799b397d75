package installer

import (
	"time"

	corev1 "k8s.io/api/core/v1"
)

// LongestStart bounds a measured start, because a pod that was unready later seems to have needed all that time.
const LongestStart = 2 * time.Minute

// StartTime returns how long a pod has needed to become ready, or 0 if it is not ready.
func StartTime(pod *corev1.Pod) time.Duration {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue && pod.DeletionTimestamp == nil {
			return max(time.Second, c.LastTransitionTime.Sub(pod.CreationTimestamp.Time))
		}
	}
	return 0
}

// FastestStart estimates how long a replacement of these pods needs to become ready. It is 0 without pods, and
// LongestStart if none is ready.
func FastestStart(pods []corev1.Pod) time.Duration {
	if len(pods) == 0 {
		return 0
	}
	start := LongestStart
	for i := range pods {
		if measured := StartTime(&pods[i]); measured > 0 {
			start = min(start, measured)
		}
	}
	return start
}

// AboutDuration rounds an estimate up to 5 seconds.
func AboutDuration(d time.Duration) string {
	const unit = 5 * time.Second
	return (d + unit - 1).Truncate(unit).String()
}
