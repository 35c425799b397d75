package sidecars

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

func TestReadyPodsComeFirstAndEndingOnesLast(t *testing.T) {
	pod := func(name string, deleted *metav1.Time) *corev1.Pod {
		return &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, DeletionTimestamp: deleted},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "daprd", Args: []string{"--app-id", "shop"}}}},
			Status:     corev1.PodStatus{Phase: corev1.PodRunning},
		}
	}
	ready := pod("d", nil)
	ready.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "daprd", Ready: true}}
	cluster := &kubernetes.Client{Clientset: fake.NewClientset(pod("a", new(metav1.Now())), pod("b", nil), pod("c", nil), ready)}
	found, err := Finder{Cluster: cluster}.Find(t.Context(), "default", "")
	require.NoError(t, err)
	var names []string
	for _, one := range found {
		names = append(names, one.Name)
	}
	require.Equal(t, []string{"d", "b", "c", "a"}, names)
}
