package sentry

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

// aged returns an authority that was created some days ago.
func aged(t *testing.T, days int, o authority.Options) authority.Bundle {
	t.Helper()
	o.ID, o.Now = self, time.Now().AddDate(0, 0, -days)
	b, err := authority.New(o)
	require.NoError(t, err)
	return b
}

func inDirectory(t *testing.T, b authority.Bundle) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, fileStore{dir, testNames}.write(material{Bundle: b}))
	return dir
}

func inSecret(b authority.Bundle) *corev1.Secret {
	secret := &corev1.Secret{ObjectMeta: inControlPlane()}
	secretStore{names: testNames}.toSecret(material{Bundle: b}, secret)
	return secret
}

func TestReplicasRenewAnExpiredAuthorityOnce(t *testing.T) {
	c := startCluster(t, inSecret(aged(t, 400, authority.Options{})))
	renewals := 0
	for _, r := range []*running{c.start(t), c.start(t), c.start(t)} {
		r.ready()
		renewals += strings.Count(r.out.String(), "certificate authority renewed")
	}
	require.LessOrEqual(t, renewals, 1) // none is logged if another replica has published the anchors first
	b, public := c.bundle(t)
	a, err := authority.Parse(b, time.Now().AddDate(0, 0, 364))
	require.NoError(t, err)
	require.Len(t, a.Anchors(), 2)
	require.Equal(t, string(b.Anchors), public.Data[authority.AnchorsKey])
}

func TestRenewalResumesAfterAKillBetweenTwoFiles(t *testing.T) {
	old := aged(t, 300, authority.Options{})
	next, err := authority.Extend(old, authority.Options{Now: time.Now()})
	require.NoError(t, err)
	parts := fileStore{names: testNames}.parts(&material{Bundle: next})
	for written := range 3 {
		dir := inDirectory(t, old)
		before := anchorsOf(t, dir)
		for _, p := range parts[:written] {
			require.NoError(t, os.WriteFile(filepath.Join(dir, p.name), *p.data, p.mode))
		}
		address := standalone(t, dir).address()
		caller := identity(t, address, appID("caller"), before, nil)
		server := identity(t, address, appID("server"), anchorsOf(t, dir), nil)
		require.NoError(t, call(t, serve(t, server), caller.ClientCredentials(security.App("default", "server"))))
		require.Len(t, caller.Anchors().Certificates(), 2)
		require.NotEqual(t, old.Issuer, read(t, dir, authority.IssuerKey))
	}
}

func TestAuthoritiesThatAreNotRenewed(t *testing.T) {
	rootKey, err := authority.ParseKey(aged(t, 0, authority.Options{}).Key)
	require.NoError(t, err)
	for reason, c := range map[string]struct {
		options authority.Options
		env     map[string]string
	}{
		"sentry renews only an authority that it created": {options: authority.Options{RootKey: rootKey}},
		"automatic renewal is off":                        {env: map[string]string{autoRenewVariable: "false"}},
	} {
		b := aged(t, 340, c.options)
		dir := inDirectory(t, b)
		r := start(t, c.env, nil, "--issuer-credentials", dir)
		r.ready()
		require.Equal(t, 1, strings.Count(r.out.String(), reason))
		require.Equal(t, b.Issuer, read(t, dir, authority.IssuerKey))
	}
}

func TestAuthorityStaysInUseIfItsRenewalCannotBeStored(t *testing.T) {
	c := startCluster(t, inSecret(aged(t, 300, authority.Options{})))
	c.api.Answer(http.MethodPut, "/api/v1/namespaces/dapr-system/secrets/dapr-trust-bundle",
		kubeapitest.Refuse(http.StatusForbidden, metav1.StatusReasonForbidden, "no"))
	r := c.start(t)
	r.ready()
	require.Contains(t, r.out.String(), "renewing the certificate authority failed; retrying: write Secret")
}

func TestServerCertificateAfterTheClockIsSetBack(t *testing.T) {
	now := time.Now()
	a, err := authority.Parse(aged(t, 30, authority.Options{}), now)
	require.NoError(t, err)
	c := &ca{self: self, generator: generator{now: func() time.Time { return now }}}
	c.current.Store(&state{authority: a, settings: settings{ttl: time.Hour}})
	for range 2 {
		now = now.AddDate(0, 0, -1)
		svid, err := c.GetX509SVID()
		require.NoError(t, err)
		require.WithinRange(t, now, svid.Certificates[0].NotBefore, svid.Certificates[0].NotAfter)
	}
}

func TestRootsLastTenYearsAlsoAfterAnUpgrade(t *testing.T) {
	for name, c := range map[string]struct {
		stored authority.Bundle
		days   int
	}{
		"a new authority":                   {days: 3650},
		"the default of an earlier release": {aged(t, 1, authority.Options{}), 3650},
		"a year that the user has chosen":   {aged(t, 1, authority.Options{Lifetime: authority.Lifetime}), 364},
	} {
		dir := inDirectory(t, c.stored)
		standalone(t, dir).ready()
		require.WithinDuration(t, time.Now().AddDate(0, 0, c.days), anchorsOf(t, dir).Certificates()[0].NotAfter, 2*time.Hour, name)
	}
}
