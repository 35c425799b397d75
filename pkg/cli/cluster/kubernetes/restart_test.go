package kubernetes

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
)

func TestRestartApp(t *testing.T) {
	owned := func(name, kind, owner string) metav1.ObjectMeta {
		meta := named(name)
		meta.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: kind, Name: owner, Controller: new(true)}}
		return meta
	}
	pod := func(id string, meta metav1.ObjectMeta) *corev1.Pod {
		return &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: sidecarName, Args: []string{"--app-id", id}}}}}
	}
	paused := deployment("held", 1, 1)
	paused.Spec.Paused = true
	c := &Client{Clientset: fake.NewClientset(
		deployment("web", 1, 1), &appsv1.ReplicaSet{ObjectMeta: owned("web-1", "Deployment", "web")}, pod("shop", owned("web-1-a", "ReplicaSet", "web-1")),
		paused, &appsv1.ReplicaSet{ObjectMeta: owned("held-1", "Deployment", "held")}, pod("held", owned("held-1-a", "ReplicaSet", "held-1")),
		pod("bare", named("bare")),
	)}
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

	require.NoError(t, c.RestartApp(t.Context(), theNamespace, "shop", now, nil))
	web, err := c.Clientset.AppsV1().Deployments(theNamespace).Get(t.Context(), "web", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, "2026-01-02T03:04:05Z", web.Spec.Template.Annotations["kubectl.kubernetes.io/restartedAt"])

	require.ErrorContains(t, c.RestartApp(t.Context(), theNamespace, "held", now, nil), "the Deployment held is paused")
	require.ErrorContains(t, c.RestartApp(t.Context(), theNamespace, "bare", now, nil), "belongs to no Deployment or StatefulSet")
	require.ErrorContains(t, c.RestartApp(t.Context(), theNamespace, "shopp", now, nil), `did you mean "shop"?`)
}
