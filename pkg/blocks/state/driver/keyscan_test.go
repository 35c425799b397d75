package driver_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// database is a KeyScanner that can only dump its keys.
type database struct {
	keys  []string
	err   error // ends each dump
	dumps int
	pager driver.KeyPager
}

func (d *database) ScanKeys(ctx context.Context, r driver.ScanRequest) (driver.ScanPage, error) {
	return d.pager.Page(ctx, r, func(_ context.Context, _ string, visit func(string)) error {
		d.dumps++
		for _, key := range slices.Backward(d.keys) {
			visit(key)
		}
		return d.err
	})
}

func scan(t *testing.T, s driver.KeyScanner, r driver.ScanRequest) (names []string, token string) {
	t.Helper()
	page, err := s.ScanKeys(t.Context(), r)
	require.NoError(t, err)
	for _, key := range page.Keys {
		names = append(names, key.Name)
	}
	return names, page.Token
}

func TestPagerDumpsOncePerWindow(t *testing.T) {
	want := make([]string, 200_005)
	for i := range want {
		want[i] = fmt.Sprintf("b%06d", i)
	}
	d := &database{keys: slices.Concat([]string{"a", "c"}, want[:3], want)}
	var got []string
	for token, more := "", true; more; more = token != "" {
		var names []string
		names, token = scan(t, d, driver.ScanRequest{Prefix: "b", Token: token, Limit: 999})
		got = append(got, names...)
	}
	require.True(t, slices.Equal(want, got), "%d keys", len(got))
	require.Equal(t, 3, d.dumps)
}

func TestPagerServesInterleavedListings(t *testing.T) {
	d := &database{keys: []string{"a1", "a2", "a3", "a4", "b1", "b2"}}
	next := func(prefix, token, want string) {
		t.Helper()
		names, _ := scan(t, d, driver.ScanRequest{Prefix: prefix, Token: token, Limit: 1})
		require.Equal(t, []string{want}, names)
	}
	next("b", "", "b1")
	next("a", "a2", "a3")
	next("a", "a1", "a2")
	next("a", "", "a1")
	d.keys = append(d.keys, "a0")
	next("a", "", "a0")

	d.err = io.ErrUnexpectedEOF
	_, err := d.ScanKeys(t.Context(), driver.ScanRequest{Limit: 1})
	require.ErrorIs(t, err, d.err)
}

func TestSealedTokens(t *testing.T) {
	s, err := driver.SealedScanner(&database{keys: []string{"private1", "private2"}})
	require.NoError(t, err)
	_, token := scan(t, s, driver.ScanRequest{Limit: 1})
	decoded, _ := base64.RawURLEncoding.DecodeString(token)
	require.NotContains(t, token+string(decoded), "private")
	names, last := scan(t, s, driver.ScanRequest{Token: token, Limit: 1})
	require.Equal(t, []string{"private2"}, names)
	require.Empty(t, last)
	for _, r := range []driver.ScanRequest{{Token: "?"}, {Token: "AA"}, {Token: token[4:]}, {Token: token, Prefix: "p"}} {
		_, err := s.ScanKeys(t.Context(), r)
		require.ErrorContains(t, err, "list again")
	}
}
