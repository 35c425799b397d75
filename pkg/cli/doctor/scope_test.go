package doctor

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// withBrokenBank has a fault in the namespace bank for each check of apps.
func withBrokenBank(t *testing.T) *world {
	t.Helper()
	w := inProduction(t)
	for _, name := range []string{"shop", "bank", "empty"} {
		w.objects["namespace "+name] = &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
	}
	pod := appPod("1.0.0")
	pod.Namespace = "bank"
	pod.Annotations["dapr.io/config"] = "deleted"
	pod.Spec.ImagePullSecrets = []corev1.LocalObjectReference{{Name: "deleted"}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{down("daprd", 1, 3)}
	w.objects["bank pod"] = pod
	w.objects["misplaced"] = &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "bank", Name: "web", Annotations: pod.Annotations}}
	w.sleeper("bank", "audit")
	w.add(`{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: events, namespace: bank}, spec: {type: pubsub.in-memory, version: v1}}`)
	return w
}

// reporting returns the checks that have a finding which is not OK.
func (w *world) reporting() (checks []string) {
	for _, f := range w.examine() {
		if f.Level != OK {
			checks = append(checks, string(f.Level)+" "+f.Check)
		}
	}
	return slices.Compact(checks)
}

func TestANamespaceLimitsTheChecksOfApps(t *testing.T) {
	ofBank := []string{
		"warning version-skew", "error apps", "warning pods", "error workloads", "warning pull-secrets", "info demand", "error resources",
		"warning pod-storage", "warning sidecar-sizes",
	}
	for namespace, want := range map[string][]string{
		"":      ofBank,
		system:  ofBank,
		"bank":  append([]string{"info cluster"}, ofBank...),
		"shop":  {"info cluster"},
		"empty": {"info cluster"},
		"shpo":  append([]string{"warning cluster"}, ofBank...),
	} {
		w := withBrokenBank(t)
		w.named = namespace
		require.Equal(t, want, w.reporting(), "the namespace %q", namespace)
	}
}

func TestANamespaceStillNeedsTheControlPlane(t *testing.T) {
	w := withBrokenBank(t)
	w.named = "shop"
	w.mutate = func(*corev1.Pod) error { return nil }
	w.servicePod("dapr-sentry-0").Spec.Containers[0].Resources = corev1.ResourceRequirements{}
	delete(w.objects, "configmap")
	require.Subset(t, w.reporting(), []string{"error trust-bundle", "warning sizes"})
	require.Equal(t, []string{"error: a pod that requests a sidecar would get none in the namespace shop"}, w.findings("injection"))
	for _, f := range w.examine() {
		require.Empty(t, f.NotChecked, "scripts fail on it")
	}
}
