package kubernetes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// SidecarAnchors returns the root certificates with which a pod's sidecar starts, in PEM, or nil.
func SidecarAnchors(pod *corev1.Pod) []byte {
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, variable := range container.Env {
			if variable.Name == "DAPR_TRUST_ANCHORS" {
				return []byte(variable.Value)
			}
		}
	}
	return nil
}
