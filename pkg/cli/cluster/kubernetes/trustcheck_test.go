package kubernetes_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/test/helpers/rotation"
)

func TestPodsThatDoNotTrustNewCertificates(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	m := kubernetes.MTLS{Enabled: true, ClockSkew: 15 * time.Minute, WorkloadTTL: 24 * time.Hour}
	options := func(now time.Time) authority.Options {
		return authority.Options{ID: security.ID{TrustDomain: "cluster.local", Namespace: "dapr-system", AppID: security.Sentry}, Now: now, ClockSkew: m.ClockSkew}
	}
	pod := func(name string, b authority.Bundle) *corev1.Pod {
		return &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, Labels: map[string]string{"dapr.io/sidecar-injected": "true"}},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "daprd", Env: []corev1.EnvVar{{Name: "DAPR_TRUST_ANCHORS", Value: string(b.Anchors)}}}}},
		}
	}
	first, err := authority.New(options(start))
	require.NoError(t, err)
	second, err := rotation.Rotate(first, options(start.Add(time.Hour)))
	require.NoError(t, err)
	stranger, err := authority.New(options(start))
	require.NoError(t, err)
	c := &kubernetes.Client{Clientset: fake.NewClientset(pod("old", first), pod("new", second), pod("stranger", stranger))}

	distrusting := func(current authority.Bundle, now time.Time, next authority.Bundle) []string {
		check, err := kubernetes.NewTrustCheck(m, current, next, now)
		require.NoError(t, err)
		names, err := c.Distrusting(t.Context(), check)
		require.NoError(t, err)
		return names
	}
	require.Equal(t, []string{"shop/stranger"}, distrusting(first, start.Add(time.Hour), second), "one renewal cuts nobody off")
	soon, late := start.Add(2*time.Hour), start.Add(13*time.Hour+time.Minute)
	third, err := rotation.Rotate(second, options(soon))
	require.NoError(t, err)
	require.Equal(t, []string{"shop/stranger"}, distrusting(second, soon, third), "nor do two in a row")

	// Without the old roots, only sidecars that have learned the new one trust new certificates.
	pruned, err := rotation.Prune(second, soon)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"shop/old", "shop/stranger"}, distrusting(second, soon, pruned))
	require.Equal(t, []string{"shop/stranger"}, distrusting(second, late, pruned))
}
