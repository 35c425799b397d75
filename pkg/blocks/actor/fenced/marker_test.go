package fenced_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	block "github.com/hyperdapr/dapr/pkg/blocks/state"
)

// warm returns the Store of a sidecar at the address "pod", after the first activation, which it checks in any case.
func warm(t *testing.T, b *block.Block) *fenced.Store {
	t.Helper()
	s := fenced.NewFor(b, "pod", "")
	require.True(t, s.NeedsCheck())
	require.NoError(t, s.Activate("other", "1", placed).Check(t.Context()))
	return s
}

func TestOnlyAReplicaThatHasLeftAnOwnerKeyChecksItsActivations(t *testing.T) {
	for name, c := range map[string]struct {
		end        func(*testing.T, *block.Block, *fenced.State)
		now, later bool // whether this sidecar and the next one need checks
	}{
		"released": {end: func(t *testing.T, _ *block.Block, s *fenced.State) {
			t.Helper()
			require.NoError(t, s.Release(t.Context()))
		}},
		"still owned": {end: func(*testing.T, *block.Block, *fenced.State) {}, later: true},
		"abandoned":   {end: func(_ *testing.T, _ *block.Block, s *fenced.State) { s.Abandon() }, now: true, later: true},
		"taken over before its release": {later: true, end: func(t *testing.T, b *block.Block, s *fenced.State) {
			t.Helper()
			require.NoError(t, set(t, fenced.NewFor(b, "another", "").Activate("cart", "1", placed), "2"))
			require.NoError(t, s.Release(t.Context()))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := shared(t)
			store := warm(t, b)
			store.Activate("cart", "without state", placed).Abandon()
			s := store.Activate("cart", "1", placed)
			require.NoError(t, set(t, s, "1"))
			c.end(t, b, s)
			require.Equal(t, c.now, store.NeedsCheck())
			require.NoError(t, store.Close(t.Context()))
			require.Equal(t, c.later, warm(t, b).NeedsCheck())
		})
	}
}

func TestAMarkerStaysThroughGracefulRestarts(t *testing.T) {
	b := shared(t)
	require.NoError(t, set(t, warm(t, b).Activate("cart", "1", placed), "1"))
	next := fenced.NewFor(b, "pod", "")
	s := next.Activate("cart", "2", placed)
	require.NoError(t, set(t, s, "1"))
	require.NoError(t, s.Release(t.Context()))
	require.NoError(t, next.Close(t.Context()))
	require.True(t, warm(t, b).NeedsCheck(), "the first cart may return at any time")
}

func TestAStoreWithoutAMarkerChecksOnlyAfterALoss(t *testing.T) {
	b := shared(t)
	store := fenced.NewFor(b, "pod", "")
	store.SkipMarker()
	s := store.Activate("cart", "1", placed)
	require.NoError(t, set(t, s, "1"))
	require.False(t, store.NeedsCheck())
	require.False(t, warm(t, b).NeedsCheck(), "no marker was written")
	s.Abandon()
	require.True(t, store.NeedsCheck())
}

func TestAClaimFindsTheListingOfASidecarThatWroteNoMarker(t *testing.T) {
	b := shared(t)
	const row = `{"token":"","version":1,"write":0,"former":[{"address":"pod","run":"4XQ7ZK2MBA"}]}`
	require.NoError(t, b.TransactActorKeys(t.Context(), "cart", "1", []block.Operation{upsert(fenced.OwnerKey, row)}))
	store := warm(t, b)
	require.False(t, store.NeedsCheck())
	s := store.Activate("cart", "1", placed)
	_, err := s.Get(t.Context(), "n")
	require.NoError(t, err)
	require.NoError(t, set(t, s, "1"), "its turn can write what it has read")
	require.Equal(t, fenced.Stale, s.Freshness())
	require.True(t, store.NeedsCheck())

	s.Reset()
	require.NoError(t, s.Release(t.Context()))
	require.NoError(t, store.Close(t.Context()))
	require.True(t, warm(t, b).NeedsCheck(), "other owner keys may list the replica too")
}

func TestAClaimNoticesAWriteSinceItsCheck(t *testing.T) {
	b := shared(t)
	require.NoError(t, set(t, fenced.NewFor(b, "pod", "").Activate("cart", "1", placed), "1"))
	s := fenced.NewFor(b, "pod", "").Activate("cart", "1", placed)
	require.NoError(t, s.Check(t.Context()))
	require.Equal(t, fenced.Fresh, s.Freshness())
	require.NoError(t, set(t, fenced.NewFor(b, "paused", "").Activate("cart", "1", placed), "2"))
	_, err := s.Get(t.Context(), "n")
	require.NoError(t, err)
	require.ErrorIs(t, set(t, s, "3"), fenced.ErrLost)
}
