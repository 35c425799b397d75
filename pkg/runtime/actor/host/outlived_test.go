package host_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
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
