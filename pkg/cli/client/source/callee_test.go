package source

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

func TestCalleesOfOtherNamespaces(t *testing.T) {
	service := func(namespace, id string) *corev1.Service {
		return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: id + "-dapr"}}
	}
	caller := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "cart-1"},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "daprd", Args: []string{"--app-id", "cart"}}}},
	}
	cluster := fake.NewClientset(caller, service("bank", "pay"), service("shop", "down"), service("staging", "down"), service("a", "mail"), service("b", "mail"))
	replicas, err := Source{Cluster: &kubernetes.Client{Clientset: cluster}, Namespace: "shop"}.Replicas(t.Context())
	require.NoError(t, err)
	for id, want := range map[string]string{"pay": "pay.bank", "down": "down", "mail": "mail.*", "typo": "typo", "cart": "cart"} {
		require.Equal(t, want, replicas[0].Callee(t.Context(), id))
	}
}
