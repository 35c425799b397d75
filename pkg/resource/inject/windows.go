package inject

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

const noImageForWindows = NoSidecar + "the pod runs on Windows, and the sidecar's image is for Linux; " +
	"run the app on Linux nodes, or name your own image for Windows in the annotation " + Prefix + "sidecar-image"

// osLabels are the labels of a node that name its operating system.
var osLabels = []string{corev1.LabelOSStable, "beta.kubernetes.io/os"}

// needsWindows reports whether a pod can run only on Windows nodes.
func needsWindows(pod *corev1.PodSpec) bool {
	if pod.OS != nil {
		return pod.OS.Name == corev1.Windows
	}
	for _, label := range osLabels {
		if pod.NodeSelector[label] == string(corev1.Windows) {
			return true
		}
	}
	if pod.NodeSelector[corev1.LabelWindowsBuild] != "" {
		return true
	}
	if pod.Affinity == nil || pod.Affinity.NodeAffinity == nil {
		return false
	}
	required := pod.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	if required == nil || len(required.NodeSelectorTerms) == 0 {
		return false
	}
	// A node must match only one of the terms.
	return !slices.ContainsFunc(required.NodeSelectorTerms, allowsLinux)
}

func allowsLinux(term corev1.NodeSelectorTerm) bool {
	for _, r := range term.MatchExpressions {
		if !slices.Contains(osLabels, r.Key) {
			continue
		}
		listed := slices.Contains(r.Values, string(corev1.Linux))
		excluded := (r.Operator == corev1.NodeSelectorOpIn && !listed) || (r.Operator == corev1.NodeSelectorOpNotIn && listed)
		if excluded {
			return false
		}
	}
	return true
}
