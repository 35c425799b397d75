package authority_test

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/test/helpers/rotation"
)

// ed25519Bundle returns a bundle like those of Dapr 1.18 and of the release de52dc09.
func ed25519Bundle(t *testing.T) authority.Bundle {
	t.Helper()
	create := func(role string, parent *x509.Certificate, parentKey, key ed25519.PrivateKey) (*x509.Certificate, []byte) {
		c := &x509.Certificate{
			Subject:   pkix.Name{Organization: []string{sentry.TrustDomain}, CommonName: sentry.TrustDomain + " " + role},
			NotBefore: now.Add(-time.Hour), NotAfter: now.Add(authority.Lifetime),
			KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true,
		}
		der, err := x509.CreateCertificate(rand.Reader, c, cmp.Or(parent, c), key.Public(), parentKey)
		require.NoError(t, err)
		c, err = x509.ParseCertificate(der)
		require.NoError(t, err)
		return c, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	_, rootKey, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	_, key, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	root, anchors := create("root", nil, rootKey, rootKey)
	_, issuer := create("issuer", root, rootKey, key)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	return authority.Bundle{Anchors: anchors, Issuer: issuer, Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})}
}

func TestAnEd25519AuthorityKeepsWorking(t *testing.T) {
	old := ed25519Bundle(t)
	before := leaf(t, parse(t, old))
	require.Equal(t, x509.PureEd25519, before[0].SignatureAlgorithm)
	require.NoError(t, trusts(old.Anchors, before))

	rotated, err := rotation.Rotate(old, options)
	require.NoError(t, err)
	after := leaf(t, parse(t, rotated))
	require.Equal(t, x509.ECDSAWithSHA256, after[0].SignatureAlgorithm)
	require.NoError(t, trusts(old.Anchors, after), "a sidecar that has not renewed trusts one that has")
	require.NoError(t, trusts(rotated.Anchors, before))
	require.NoError(t, trusts(rotated.Anchors, after))
}
