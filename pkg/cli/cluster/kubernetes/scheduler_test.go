package kubernetes

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
)

func inSystem(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: "dapr-system", Name: name, Labels: map[string]string{"app.kubernetes.io/part-of": "dapr", "app": Scheduler}}
}

func TestStatusOfASchedulerWithoutPods(t *testing.T) {
	service := &corev1.Service{ObjectMeta: inSystem(Scheduler)}
	for want, objects := range map[string][]runtime.Object{
		"":            nil,
		"Missing":     {service},
		"No pods":     {service, &appsv1.StatefulSet{ObjectMeta: inSystem(Scheduler)}},
		"Scaled to 0": {service, &appsv1.StatefulSet{ObjectMeta: inSystem(Scheduler), Spec: appsv1.StatefulSetSpec{Replicas: new(int32)}}},
	} {
		c := &Client{Clientset: fake.NewClientset(append(objects, &appsv1.Deployment{ObjectMeta: inSystem("dapr-sentry")})...)}
		services, err := c.ControlPlane(t.Context())
		require.NoError(t, err)
		var got string
		for _, s := range services {
			if s.Name == Scheduler {
				got = s.Status
			}
		}
		require.Equal(t, want, got)
	}
}

func TestServiceLogs(t *testing.T) {
	pod := func(name string) *corev1.Pod {
		return &corev1.Pod{ObjectMeta: inSystem(name), Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: Scheduler}}}}
	}
	c := &Client{Clientset: fake.NewClientset(pod("a"), pod("b"))}
	var out strings.Builder
	require.NoError(t, c.ServiceLogs(t.Context(), Scheduler, "", &out, LogOptions{Tail: -1}))
	require.Equal(t, "a: fake logs\nb: fake logs\n", out.String())
	out.Reset()
	require.NoError(t, c.ServiceLogs(t.Context(), Scheduler, "b", &out, LogOptions{Follow: true}))
	require.Equal(t, "b: fake logs\n", out.String())
	require.ErrorContains(t, c.ServiceLogs(t.Context(), Scheduler, "c", &out, LogOptions{}), `has no pod "c"`)
	require.ErrorContains(t, c.ServiceLogs(t.Context(), "dapr-sentry", "", &out, LogOptions{}), "has no pods")
}

func TestRestartSparesJobsInMemory(t *testing.T) {
	for volume, restarted := range map[string]bool{"jobs": false, "other": true} {
		set := &appsv1.StatefulSet{ObjectMeta: inSystem(Scheduler)}
		set.Spec.Template.Spec.Volumes = []corev1.Volume{{Name: volume}}
		c := &Client{Clientset: fake.NewClientset(set)}
		require.NoError(t, c.Restart(t.Context(), "dapr-system", time.Now(), Progress{}))
		set, err := c.Clientset.AppsV1().StatefulSets("dapr-system").Get(t.Context(), Scheduler, metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, restarted, len(set.Spec.Template.Annotations) > 0, volume)
	}
}
