package release

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

func TestACheckIsRepeatedOnlyIfAPodHasEnded(t *testing.T) {
	labels := map[string]string{instanceLabel: "shop", "app.kubernetes.io/component": "app", "app.kubernetes.io/name": "orders"}
	objects := fake.NewClientset(
		&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "old", Namespace: "shop", Labels: labels}},
		&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "new", Namespace: "shop", Labels: labels}},
	)
	r := &Release{Cluster: &kubernetes.Client{Clientset: objects}, Name: "shop", Namespace: "shop"}
	calls := 0
	err := r.repeatIfPodsEnd(t.Context(), "orders", func() error {
		calls++
		if calls == 1 {
			require.NoError(t, objects.CoreV1().Pods("shop").Delete(t.Context(), "old", metav1.DeleteOptions{}))
		}
		return io.EOF
	})
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, 2, calls)
}
