package host_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// cutOff returns a host whose app goes on with a turn of the cart "a" that was cut off, until the channel is closed.
func cutOff(t *testing.T) (*sidecar, chan struct{}) {
	t.Helper()
	s := newCluster(t).add(host.Settings{}, host.Options{})
	release := s.holding()
	turn := s.turn
	s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
		return host.Outlast(ctx, s.Host, c.Actor, func(ctx context.Context) (*app.Response, error) { return turn(ctx, c) })
	}
	held := s.start(t.Context(), s, "a", "hold")
	synctest.Wait()
	s.Lost(nil)
	require.ErrorIs(t, <-held, host.ErrCutOff)
	return s, release
}

func TestTheNextTurnWaitsForOneThatWasCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, release := cutOff(t)
		next := make(chan error)
		go func() { next <- s.call(t.Context(), "a", "add") }()
		require.NoError(t, s.call(t.Context(), "b", "add"))
		synctest.Wait()
		require.Equal(t, []string{"a hold", "a is lost", "b add"}, s.seen())
		require.ErrorIs(t, s.TransactState(t.Context(), cart("a"), save("1")), host.ErrNotActive)

		close(release)
		require.NoError(t, <-next)
	})
}

func TestATurnThatNeverEndsDoesNotBlockItsActorForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := cutOff(t)
		err := s.call(t.Context(), "a", "add")
		require.ErrorIs(t, err, host.ErrFull)
		require.ErrorContains(t, err, "was cut off 10s ago: wait for its end, or restart the app")

		time.Sleep(5 * time.Minute)
		require.NoError(t, s.call(t.Context(), "a", "add"))
	})
}

func TestTheAppIsNotToldToForgetWhatItDoesNotHave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{IdleTimeout: time.Minute}, host.Options{})
		s.turn = func(_ context.Context, c *host.Call) (*app.Response, error) {
			if c.Reminder != nil {
				return nil, host.ErrSkipped
			}
			return response(""), nil
		}
		require.NoError(t, s.call(t.Context(), "old", "add"))
		down := time.Now()
		time.Sleep(time.Second)
		require.NoError(t, s.call(t.Context(), "new", "add"))
		_, err := s.Call(t.Context(), host.Call{Actor: cart("skipped"), Reminder: &internalsv1.Reminder{Name: "r"}})
		require.NoError(t, err)

		s.Restarted(down, func(string) bool { return true })
		time.Sleep(time.Hour)
		require.Equal(t, []string{"old add", "new add", "skipped r", "new is idle"}, s.seen())
	})
}
