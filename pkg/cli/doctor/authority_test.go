package doctor

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

func TestSelfHostedAuthority(t *testing.T) {
	m := healthy(t)
	require.Empty(t, of(t, m, "certificates"))
	b := bundle(t, authority.Lifetime)
	end, err := lastExpiry(b.Issuer)
	require.NoError(t, err)
	expect := func(daysLeft int, level Level, text string) {
		t.Helper()
		m.Now = func() time.Time { return end.AddDate(0, 0, -daysLeft) }
		found, err := checkAuthority(t.Context(), m)
		require.NoError(t, err)
		require.Len(t, found, 1)
		require.Equal(t, level, found[0].Level)
		require.Contains(t, found[0].Found, text)
	}
	write(t, filepath.Join(m.Layout.LocalService(), "authority", authority.IssuerKey), string(b.Issuer))
	expect(31, OK, "is valid until")
	expect(29, Warning, "issuer.crt expires at")
	expect(-1, Warning, "issuer.crt expired at")
	require.Len(t, of(t, m, "certificates"), 1)

	m.Getenv = func(name string) string { return map[string]string{anchorsVariable: string(b.Anchors)}[name] }
	expect(29, Warning, "DAPR_TRUST_ANCHORS expires at")
	expect(-1, Error, "DAPR_TRUST_ANCHORS expired at")
}

func TestPodFromBeforeARenewal(t *testing.T) {
	for lifetime, want := range map[time.Duration]bool{authority.ExpiresSoon / 2: true, authority.ExpiresSoon * 2: false} {
		old := bundle(t, lifetime)
		end, err := lastExpiry(old.Issuer)
		require.NoError(t, err)
		renewed, err := authority.Extend(old, authority.Options{Now: end})
		require.NoError(t, err)
		w := sound(t)
		w.trust(renewed)
		w.app().Spec.Containers[1].Env = []corev1.EnvVar{{Name: anchorsVariable, Value: string(old.Anchors)}}
		require.Equal(t, want, slices.ContainsFunc(w.examine(), func(f Finding) bool {
			return f.Level == Warning && strings.Contains(f.Found, "the pod shop/orders-5d4-x was created with root certificates")
		}), lifetime)
	}
}

func TestUnfinishedRevocation(t *testing.T) {
	m := healthy(t)
	dir := filepath.Join(m.Layout.LocalService(), "authority")
	write(t, filepath.Join(dir, authority.IssuerKey), string(bundle(t, authority.RootLifetime).Issuer))
	write(t, filepath.Join(dir, security.RevocationRecordName), "{}")
	found, err := checkAuthority(t.Context(), m)
	require.NoError(t, err)
	require.Contains(t, found, unfinishedRevocation("dapr mtls renew-certificate --revoke"))
}
