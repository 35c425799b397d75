package host_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// slowApp has the method "slow", which runs until its request is closed. The method "read" names its turn in a read,
// and "anonymous" writes without a name.
type slowApp struct {
	*sidecar
	t       *testing.T
	headers map[string]http.Header // by method
	closed  chan time.Time
}

func newSlowApp(t *testing.T, c *cluster, cancellable bool, methods ...string) *slowApp {
	t.Helper()
	s := &slowApp{c.add(host.Settings{IdleTimeout: time.Minute}, host.Options{}), t, map[string]http.Header{}, make(chan time.Time, 1)}
	s.stale.Store(true)
	s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
		s.headers[c.Request.Path] = c.Request.Header
		return host.CancelOrOutlast(ctx, s.Host, c.Actor, cancellable, func(ctx context.Context) (_ *app.Response, err error) {
			switch c.Request.Path {
			case "slow":
				<-ctx.Done()
				s.closed <- time.Now()
			case "read":
				_, err = s.GetState(host.InTurn(ctx, c.Request.Header[host.TurnHeader], nil), c.Actor, "n")
			case "anonymous":
				err = s.TransactState(ctx, c.Actor, save("0"))
			}
			return response(""), err
		})
	}
	for _, method := range methods {
		require.NoError(t, s.call(t.Context(), "1", method))
	}
	return s
}

// abort returns when a turn of the method "slow" has been aborted, because its caller has left.
func (s *slowApp) abort() {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	require.Error(s.t, s.call(ctx, "1", "slow"))
}

// write saves the state of a cart in the name of a method's last turn.
func (s *slowApp) write(id, method string) error {
	return s.TransactState(host.InTurn(s.t.Context(), s.headers[method][host.TurnHeader], nil), cart(id), save("1"))
}

func TestARequestIsClosedOnlyIfThatIsUsefulAndSafe(t *testing.T) {
	for name, c := range map[string]struct {
		cancellable, restarts bool
		methods               []string
		want                  time.Duration
	}{
		"ASP.NET Core":              {true, false, []string{"read"}, 0},
		"another server":            {false, false, []string{"read"}, 5 * time.Minute},
		"no turn was named":         {true, false, nil, 5 * time.Minute},
		"one write has had no name": {true, false, []string{"read", "anonymous", "read"}, 5 * time.Minute},
		"the app has restarted":     {true, true, []string{"read"}, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSlowApp(t, newCluster(t), c.cancellable, c.methods...)
				if c.restarts {
					s.Restarted(time.Now(), func(string) bool { return true })
				}
				s.abort()
				aborted := time.Now()
				require.Equal(t, c.want, (<-s.closed).Sub(aborted))
			})
		})
	}
}

func TestTheTurnAfterACancelledOneHasItsOwnInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowApp(t, newCluster(t), true, "read")
		var duringDeactivation error
		s.deactivate = func(context.Context, host.Actor) error {
			duringDeactivation = s.write("1", "slow")
			return nil
		}
		s.abort()
		aborted := time.Now()
		require.NoError(t, s.call(t.Context(), "1", "next"))
		require.Equal(t, time.Second+3500*time.Millisecond, time.Since(aborted))
		require.NotEqual(t, s.headers["slow"][host.ActivationHeader], s.headers["next"][host.ActivationHeader])

		require.NoError(t, duringDeactivation, "no later turn has reached the app")
		require.ErrorIs(t, s.write("1", "slow"), fenced.ErrLost)
		require.NoError(t, s.write("1", "next"), "the stale write does not harm the later turn")
		require.NoError(t, s.call(t.Context(), "1", "last"))
		require.Equal(t, []string{"1 read", "1 slow", "1 is stopped", "1 next", "1 last"}, s.seen())
	})
}

func TestAnAbortedTurnCanSaveAfterTheIdleTimeout(t *testing.T) {
	for _, cancellable := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSlowApp(t, newCluster(t), cancellable, "read")
			s.abort()
			time.Sleep(4 * time.Minute)
			require.NoError(t, s.write("1", "slow"))
			time.Sleep(3 * time.Minute)
			require.False(t, s.Active(cart("1")))
		})
	}
}

func TestATurnOfAFormerSidecarCannotWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		former, current := newSlowApp(t, c, true, "first"), newSlowApp(t, c, true, "read")
		current.headers = former.headers
		require.NoError(t, current.call(t.Context(), "2", "other"))
		require.NoError(t, current.write("2", "first"), "the name of another actor's turn says nothing")
		require.ErrorIs(t, current.write("1", "first"), fenced.ErrLost)
	})
}

func TestACancelledMethodThatLosesItsNameCannotOverwrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowApp(t, newCluster(t), true, "read")
		unnamed := func() error { return s.TransactState(t.Context(), cart("1"), save("1")) }
		s.abort()
		require.NoError(t, unnamed(), "no turn has followed")
		require.NoError(t, s.call(t.Context(), "1", "next"))
		require.ErrorContains(t, unnamed(), "names no turn")
		require.NoError(t, s.write("1", "next"))
		time.Sleep(5 * time.Minute)
		require.NoError(t, s.call(t.Context(), "1", "anonymous"))
	})
}
