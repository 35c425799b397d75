package authority_test

import (
	"crypto/rand"
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"github.com/dapr/kit/crypto/pem"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/test/helpers/rotation"
)

func rotate(t *testing.T, b authority.Bundle) authority.Bundle {
	t.Helper()
	next, err := rotation.Rotate(b, options)
	require.NoError(t, err)
	return next
}

func firstRoot(t *testing.T, b authority.Bundle) []byte {
	t.Helper()
	text, err := pem.EncodeX509(parse(t, b).Anchors()[0])
	require.NoError(t, err)
	return text
}

// requireLinear checks a workload's chain as the AWS drivers do, and an exported issuer.crt as Dapr's sentry does.
func requireLinear(t *testing.T, b authority.Bundle, trustedBy ...authority.Bundle) {
	t.Helper()
	chain := leafAt(t, b, now)
	text, err := pem.EncodeX509Chain(chain)
	require.NoError(t, err)
	for _, text := range [][]byte{text, b.Portable(now).Issuer} {
		_, err = pem.DecodePEMCertificatesChain(text)
		require.NoError(t, err)
	}
	for i, other := range trustedBy {
		require.NoError(t, trusts(firstRoot(t, other), chain), "only the root of authority %d", i)
		require.NoError(t, trusts(other.Anchors, chain), "the roots of authority %d", i)
	}
}

// signWith returns a certificate for the template's key, signed by the bundle's issuer.
func signWith(t *testing.T, b authority.Bundle, template *x509.Certificate) []byte {
	t.Helper()
	key, err := authority.ParseKey(b.Key)
	require.NoError(t, err)
	der, err := x509.CreateCertificate(rand.Reader, template, leafAt(t, b, now)[1], template.PublicKey, key)
	require.NoError(t, err)
	text, err := pem.EncodeX509(&x509.Certificate{Raw: der})
	require.NoError(t, err)
	return text
}

func TestEverySequenceOfRenewalsGivesALinearChain(t *testing.T) {
	const steps = 3
	for choices := range 1 << steps {
		b := generated(t, options)
		all := []authority.Bundle{b}
		for step := range steps {
			if choices>>step&1 == 0 {
				b = rotate(t, b)
			} else {
				b = extend(t, b, now)
			}
			all = append(all, b)
		}
		requireLinear(t, b, all...)
		require.Equal(t, b, b.Portable(now))
		again, err := authority.Adopt(b, b, options)
		require.NoError(t, err)
		require.Equal(t, b, again, "an export that is adopted again")
	}
}

func TestListsOfEarlierReleasesBecomeLinear(t *testing.T) {
	first := generated(t, options)
	b := extend(t, first, now)
	issuer, err := pem.EncodeX509(leafAt(t, b, now)[1])
	require.NoError(t, err)
	b.Issuer = slices.Concat(issuer, first.Issuer)
	all := []authority.Bundle{first}
	for range 3 {
		all = append(all, b)
		requireLinear(t, b, all...)
		requireLinear(t, extend(t, b, now), all...)
		requireLinear(t, rotate(t, b), all...)

		next := generated(t, options)
		next.Issuer = slices.Concat(next.Issuer, signWith(t, b, leafAt(t, next, now)[1]), b.Issuer)
		next.Anchors = slices.Concat(next.Anchors, b.Anchors)
		b = next
	}
}

func TestIssuerThatMaySignOnlyOneMoreIssuer(t *testing.T) {
	parent, limited := generated(t, options), generated(t, options)
	template := leafAt(t, limited, now)[1]
	template.MaxPathLen = 1
	limited.Anchors, limited.Issuer = parent.Anchors, slices.Concat(signWith(t, parent, template), parent.Issuer)
	requireLinear(t, rotate(t, limited), limited)
}

func TestExpiredEndOfAChainIsLeftOut(t *testing.T) {
	b := extend(t, generated(t, options), now.AddDate(0, 7, 0))
	later := now.AddDate(0, 13, 0)
	require.Len(t, leafAt(t, b, later), 2)
	require.Len(t, leafAt(t, b.Portable(later), now), 2)
}

func TestRevoke(t *testing.T) {
	first := generated(t, options)
	old := extend(t, first, now)
	next := rotate(t, old)
	end, after := now.Add(time.Minute), now.Add(2*time.Minute)
	b, err := authority.Revoke(next, old, end)
	require.NoError(t, err)

	withOriginals, err := authority.Adopt(b, next, options)
	require.NoError(t, err)
	for _, current := range []authority.Bundle{b, extend(t, b, after), rotate(t, b), withOriginals} {
		public := leafAt(t, current, after)
		require.NoError(t, trustsAt(current.Anchors, public, after))
		require.NoError(t, trustsAt(first.Anchors, public, after), "a sidecar that restarts in an old pod")
		require.NoError(t, trusts(current.Anchors, leafAt(t, old, now)), "a signed history")
		for _, leaked := range []authority.Bundle{first, old, extend(t, old, after), rotate(t, old)} {
			require.Error(t, trustsAt(current.Anchors, slices.Concat(leafAt(t, leaked, after), public), after))
		}
	}

	again, err := authority.Revoke(b, old, after)
	require.NoError(t, err)
	require.Equal(t, b, again)
	_, err = authority.Revoke(old, first, end)
	require.ErrorContains(t, err, "new keys")
	_, err = authority.Adopt(b, old, options)
	require.ErrorContains(t, err, "has been revoked")
}
