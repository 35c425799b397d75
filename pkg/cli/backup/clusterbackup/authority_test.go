package clusterbackup_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/backup/clusterbackup"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

func fileWith(b authority.Bundle) *clusterbackup.File {
	return &clusterbackup.File{Header: clusterbackup.Header{Created: now, Authority: *secretOf(b)}}
}

func TestExpiredAuthority(t *testing.T) {
	generated := newBundle(t, nil)
	key, err := authority.ParseKey(generated.Key)
	require.NoError(t, err)
	own := newBundle(t, key)
	var s *site
	restore := func(b authority.Bundle, set string) error {
		s = newSite(t)
		r := s.restore(fileWith(b))
		r.Now = now.AddDate(2, 0, 0)
		require.NoError(t, r.Values.Set(set))
		return r.Run(t.Context())
	}
	require.NoError(t, restore(generated, ""))
	require.ErrorContains(t, restore(generated, "dapr_sentry.tls.autoRenew=false"), "has expired; add --set")
	require.ErrorContains(t, restore(own, ""), "has expired; pass a successor")
	require.NoError(t, restore(own, "dapr_sentry.tls.root.certPEM=next"))
	require.Equal(t, "next\n"+string(own.Anchors), s.release.Values.Text("dapr_sentry", "tls", "root", "certPEM"))
}

func TestANewRootOutdatesAFileAndARenewalDoesNot(t *testing.T) {
	b := newBundle(t, nil)
	record := fileWith(b).Record()
	for years := range 3 {
		var err error
		b, err = authority.Extend(b, authority.Options{Now: now.AddDate(years, 7, 0)})
		require.NoError(t, err)
		require.Empty(t, record.Outdated(&fileWith(b).Header))
	}
	b.Anchors = append(b.Anchors, newBundle(t, nil).Anchors...)
	require.Equal(t, []string{"certificate authority"}, record.Outdated(&fileWith(b).Header))
}
