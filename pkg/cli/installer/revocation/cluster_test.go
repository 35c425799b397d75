package revocation

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

func runningPod(name string, labels map[string]string, c corev1.Container) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, Labels: labels},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{c}},
		Status: corev1.PodStatus{
			ContainerStatuses: []corev1.ContainerStatus{{Name: c.Name, State: corev1.ContainerState{Running: new(corev1.ContainerStateRunning)}}},
		},
	}
}

func TestSidecarsThatWereAddedByHandAreChecked(t *testing.T) {
	injected := map[string]string{inject.LabelInjected: "true"}
	named := corev1.Container{Name: "daprd", Ports: []corev1.ContainerPort{{Name: "dapr-internal", ContainerPort: 50002}}}
	clientset := fake.NewClientset(
		runningPod("injected", injected, named),
		runningPod("unlabeled", nil, named),
		runningPod("without-ports", injected, corev1.Container{Name: "daprd", Args: []string{"--dapr-internal-grpc-port", "50002"}}),
		runningPod("transfer", injected, corev1.Container{Name: "daprd", Args: []string{"--dapr-internal-grpc-port=50002", "--state-transfer"}}),
		runningPod("plain", nil, corev1.Container{Name: "app"}),
	)
	peers, err := cluster{&kubernetes.Client{Clientset: clientset}, kubernetes.MTLS{Namespace: "dapr-system"}}.peers(t.Context(), record{})
	require.NoError(t, err)
	var names []string
	for _, p := range peers {
		names = append(names, p.name)
	}
	require.ElementsMatch(t, []string{"shop/injected", "shop/unlabeled", "shop/without-ports"}, names)
}
