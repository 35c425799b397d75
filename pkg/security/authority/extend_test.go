package authority_test

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/test/helpers/rotation"
)

func generated(t *testing.T, o authority.Options) authority.Bundle {
	t.Helper()
	b, err := authority.New(o)
	require.NoError(t, err)
	return b
}

func extend(t *testing.T, b authority.Bundle, at time.Time) authority.Bundle {
	t.Helper()
	next, err := authority.Extend(b, authority.Options{Now: at})
	require.NoError(t, err)
	return next
}

func leafAt(t *testing.T, b authority.Bundle, at time.Time) []*x509.Certificate {
	t.Helper()
	a, err := authority.Parse(b, at)
	require.NoError(t, err)
	key, err := authority.ParseKey(generated(t, options).Key)
	require.NoError(t, err)
	chain, err := a.Sign(authority.Request{ID: app, Public: key.Public(), Now: at, TTL: time.Hour})
	require.NoError(t, err)
	return chain
}

func TestExtendManyTimes(t *testing.T) {
	first := generated(t, options)
	b, at := first, now
	signed := map[time.Time][]*x509.Certificate{at: leafAt(t, b, at)}
	for range 20 {
		require.False(t, b.Due(authority.Options{Now: at.AddDate(0, 0, 182)}))
		at = at.AddDate(0, 0, 183)
		require.True(t, b.Due(authority.Options{Now: at}))
		next := extend(t, b, at)
		signed[at] = leafAt(t, next, at)
		require.NoError(t, trustsAt(b.Anchors, signed[at], at), "new certificates, old anchors")
		require.NoError(t, trustsAt(next.Anchors, leafAt(t, b, at), at), "old certificates, new anchors")
		require.True(t, next.Generated())
		b = next
	}
	require.Len(t, parse(t, b).Anchors(), 2)
	require.Len(t, signed[at], 2)

	restored := extend(t, first, at)
	rotated, err := rotation.Rotate(b, authority.Options{ID: sentry, Now: at})
	require.NoError(t, err)
	require.NoError(t, trustsAt(b.Anchors, leafAt(t, rotated, at), at))
	for then, chain := range signed {
		require.NoError(t, trustsAt(b.Anchors, chain, then))
		require.NoError(t, trustsAt(restored.Anchors, chain, then), "after the restore of an expired backup")
		require.NoError(t, trustsAt(rotated.Anchors, chain, then), "after a change of the key")
	}
}

func TestExtendWhileTheClockIsAhead(t *testing.T) {
	old := generated(t, options)
	next := extend(t, old, now.AddDate(10, 0, 0))
	require.NoError(t, trusts(old.Anchors, leafAt(t, next, now)))
}

func TestKeptRootAuthenticatesNothingAfterItsExpiry(t *testing.T) {
	old := extend(t, generated(t, options), now)
	later := options
	later.Now = now.AddDate(2, 0, 0)
	next, err := authority.KeepRoots(old, generated(t, later), later.Now)
	require.NoError(t, err)
	// The old key can still sign a valid issuer for the old root.
	chain := leafAt(t, extend(t, old, later.Now), later.Now)
	require.Error(t, trustsAt(next.Anchors, chain, later.Now))
}

func TestAuthoritiesOfUsersAreNotGenerated(t *testing.T) {
	own := ecdsaBundle(t)
	adopted, err := authority.Adopt(generated(t, options), own, options)
	require.NoError(t, err)
	withKey := options
	withKey.RootKey, err = authority.ParseKey(own.Key)
	require.NoError(t, err)
	for name, b := range map[string]authority.Bundle{"own": own, "adopted": adopted, "own root key": generated(t, withKey), "empty": {}} {
		require.False(t, b.Generated(), name)
	}
}

func TestTooManyRootsAreRefused(t *testing.T) {
	var old authority.Bundle
	for range 100 {
		old.Anchors = append(old.Anchors, generated(t, options).Anchors...)
	}
	_, err := authority.KeepRoots(old, generated(t, options), now)
	require.ErrorContains(t, err, "more than 100 roots")
}
