package kubernetes

import (
	"testing"

	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
)

func TestSkewWarning(t *testing.T) {
	services := func(versions ...string) []Service {
		var all []Service
		for _, v := range versions {
			all = append(all, Service{Name: "dapr-operator", Version: v})
		}
		return all
	}
	require.Equal(t, []string{"1.2.0", "1.3.0"}, Versions(services("1.3.0", "1.2.0", "1.3.0")))
	for _, tt := range []struct {
		own      string
		services []Service
		want     string
	}{
		{"1.2.3", services("1.2.3"), ""},
		{"1.2.3", services("1.3.0", "1.1.0", ""), ""},
		{"1.2.3", nil, ""},
		{"1.2.3", services("1.4.0"), `has version 1.4.0, this program 1.2.3: they may differ by one minor version at most. Use dapr 1.4.0`},
		{"1.4.0", services("1.3.0", "1.2.3"), `has version 1.2.3, this program 1.4.0: they may differ by one minor version at most. Run "dapr upgrade -k"`},
		{"edge", services("1.2.3"), `One of them is not a release`},
	} {
		if got := SkewWarning(tt.services, tt.own); tt.want == "" {
			require.Empty(t, got)
		} else {
			require.Contains(t, got, tt.want)
		}
	}
}

func TestEvictedPods(t *testing.T) {
	pod := func(name string, phase corev1.PodPhase) *corev1.Pod {
		return &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "dapr-system", Name: name, Labels: map[string]string{"app": "dapr-sentry"}},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "daprd", Args: []string{"--app-id=cart"}}}},
			Status:     corev1.PodStatus{Phase: phase, ContainerStatuses: []corev1.ContainerStatus{{Ready: phase == corev1.PodRunning}}},
		}
	}
	c := &Client{Clientset: fake.NewClientset(pod("a", corev1.PodFailed), pod("b", corev1.PodRunning))}
	services, err := c.ControlPlane(t.Context())
	require.NoError(t, err)
	require.Len(t, services, 1)
	require.True(t, services[0].Healthy)
	require.Equal(t, 1, services[0].Replicas)

	found, err := c.FindApp(t.Context(), "dapr-system", "cart", "")
	require.NoError(t, err)
	require.Equal(t, "b", found.Pod)
	found, err = c.FindApp(t.Context(), "dapr-system", "cart", "a")
	require.NoError(t, err)
	require.Equal(t, "a", found.Pod, "its log may still be read")
}

func TestServicesWithoutPods(t *testing.T) {
	deployment := func(name string, replicas int32) *appsv1.Deployment {
		return &appsv1.Deployment{
			ObjectMeta: metav1.ObjectMeta{Namespace: "dapr-system", Name: name, Labels: map[string]string{"app.kubernetes.io/part-of": "dapr"}},
			Spec:       appsv1.DeploymentSpec{Replicas: &replicas},
		}
	}
	webhook := &admissionv1.MutatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: "dapr-sidecar-injector"}}
	operator := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "dapr-system", Name: "dapr-operator-1", Labels: map[string]string{"app": "dapr-operator"}}}
	statuses := func(objects ...runtime.Object) map[string]string {
		services, err := (&Client{Clientset: fake.NewClientset(objects...)}).ControlPlane(t.Context())
		require.NoError(t, err)
		found := make(map[string]string)
		for _, s := range services {
			if s.Replicas == 0 {
				require.False(t, s.Healthy)
				found[s.Name] = s.Status
			}
		}
		return found
	}
	require.Equal(t, map[string]string{"dapr-sidecar-injector": "Scaled to 0", "dapr-sentry": "Missing"},
		statuses(operator, deployment("dapr-operator", 1), deployment("dapr-sidecar-injector", 0)))
	require.Equal(t, map[string]string{"dapr-sidecar-injector": "Missing", "dapr-sentry": "No pods"},
		statuses(operator, deployment("dapr-operator", 1), deployment("dapr-sentry", 1), webhook))
	require.Equal(t, map[string]string{"dapr-sentry": "No pods"},
		statuses(operator, deployment("dapr-operator", 1), deployment("dapr-sentry", 1)), "the injector is switched off")
	require.Empty(t, statuses(operator), "an installation whose Deployments have other labels")
}
