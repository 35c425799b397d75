package host_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestAnInstanceThatHasOutlivedItsSidecarIsDeactivatedFirst(t *testing.T) {
	for forgets, want := range map[bool][]string{
		true:  {"moved is stopped", "moved get", "moved get", "stayed get"},
		false: {"moved get", "moved get", "stayed get"},
	} {
		c := newCluster(t)
		write := func(s *fenced.Store, id string) {
			require.NoError(t, s.Activate("cart", id, func() error { return nil }).Transact(t.Context(), save("1")))
		}
		killed := fenced.NewFor(c.states, "1", "a")
		write(killed, "stayed")
		write(killed, "moved")
		write(fenced.NewFor(c.states, "2", "b"), "moved")

		s := c.add(host.Settings{}, host.Options{State: fenced.NewFor(c.states, "3", "a"), ForgetsOutlived: func(string) bool { return forgets }})
		for _, id := range []string{"moved", "moved", "stayed"} {
			require.NoError(t, s.call(t.Context(), id, "get"))
		}
		require.Equal(t, want, s.seen())
	}
}

// An app whose host name is missing for a while may have lived on. One whose port was closed has not.
func TestAnInstanceThatNoDeactivationHasReachedCannotUndoUpdates(t *testing.T) {
	for failure, want := range map[error]error{app.ErrUnreachable: fenced.ErrLost, app.ErrNotListening: nil} {
		c := newCluster(t)
		own := fenced.NewFor(c.states, "1", "a")
		own.SetAppIsNew(func() bool { return true })
		s := c.add(host.Settings{}, host.Options{State: own})
		s.deactivate = func(context.Context, host.Actor) error { return failure }
		write := func() error {
			require.NoError(t, s.call(t.Context(), "1", "add"))
			return s.TransactState(t.Context(), cart("1"), save("1"))
		}
		require.NoError(t, write())
		_, err := s.Deactivate(t.Context(), cart("1"))
		require.NoError(t, err)
		s.deactivate = nil

		other := fenced.NewFor(c.states, "2", "b").Activate("cart", "1", func() error { return nil })
		require.NoError(t, other.Transact(t.Context(), save("2")))
		require.NoError(t, other.Release(t.Context()))
		require.ErrorIs(t, write(), want)
		require.NoError(t, write(), "the next instance can write")
	}
}
