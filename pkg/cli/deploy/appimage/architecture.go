package appimage

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// DefaultArchitecture is for a cluster that shows no node for the apps, and may add one on demand.
const DefaultArchitecture = "amd64"

// ChooseArchitecture returns that of the last revision, unless only nodes of others accept the pods. Otherwise it returns
// that of most nodes that accept them, or "" if there is none.
func ChooseArchitecture(nodes []corev1.Node, pod corev1.PodSpec, last string) (chosen string) {
	counts := make(map[string]int)
	for i := range nodes {
		if accepts(&nodes[i], pod) {
			counts[nodes[i].Labels[corev1.LabelArchStable]]++
		}
	}
	if counts[last] > 0 && last != "" {
		return last
	}
	for _, architecture := range slices.Sorted(maps.Keys(counts)) {
		if counts[architecture] > counts[chosen] {
			chosen = architecture
		}
	}
	return cmp.Or(pod.NodeSelector[corev1.LabelArchStable], chosen, last)
}

func accepts(node *corev1.Node, pod corev1.PodSpec) bool {
	for label, value := range pod.NodeSelector {
		if node.Labels[label] != value {
			return false
		}
	}
	repels := func(taint corev1.Taint) bool {
		// Kubernetes' own taints are for conditions that pass, such as a node that is not ready.
		isSoft := taint.Effect == corev1.TaintEffectPreferNoSchedule || strings.HasPrefix(taint.Key, "node.kubernetes.io/")
		return !isSoft && !slices.ContainsFunc(pod.Tolerations, func(t corev1.Toleration) bool { return tolerates(t, taint) })
	}
	return node.Labels[corev1.LabelOSStable] == "linux" && !slices.ContainsFunc(node.Spec.Taints, repels)
}

func tolerates(t corev1.Toleration, taint corev1.Taint) bool {
	hasEffect := t.Effect == "" || t.Effect == taint.Effect
	hasKey := t.Key == "" || t.Key == taint.Key
	return hasEffect && hasKey && (t.Operator == corev1.TolerationOpExists || t.Value == taint.Value)
}
