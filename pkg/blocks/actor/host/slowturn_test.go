package host_test

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// cashier is an ASP.NET Core app whose method charges an order unless its state says that it is paid. The method
// ignores its cancellation.
type cashier struct {
	*sidecar
	charges atomic.Int32
}

// newCashier returns an app whose charges take a time. With hasLock, its methods and deactivations run one at a time.
func newCashier(t *testing.T, takes time.Duration, hasLock bool) *cashier {
	t.Helper()
	s := &cashier{sidecar: newCluster(t).add(host.Settings{}, host.Options{})}
	lock := make(chan struct{}, 1)
	request := func(ctx context.Context, handle func() error) error {
		done := make(chan error, 1)
		go func() {
			if hasLock {
				lock <- struct{}{}
				defer func() { <-lock }()
			}
			done <- handle()
		}()
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.deactivate = func(ctx context.Context, _ host.Actor) error { return request(ctx, func() error { return nil }) }
	s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
		named := host.InTurn(t.Context(), c.Request.Header[host.TurnHeader], nil)
		pay := func() error {
			if paid, err := s.GetState(named, c.Actor, "n"); err != nil || len(paid.Data) > 0 {
				return err
			}
			s.charges.Add(1)
			time.Sleep(takes)
			return s.TransactState(named, c.Actor, save("1"))
		}
		return host.CancelOrOutlast(ctx, s.Host, c.Actor, true, func(ctx context.Context) (*app.Response, error) {
			return response(""), request(ctx, pay)
		})
	}
	return s
}

// pay calls the method, and gives up after 3 seconds.
func (s *cashier) pay(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return s.call(ctx, "1", "pay")
}

func TestARepeatedCallOfASlowMethodSucceeds(t *testing.T) {
	for name, c := range map[string]struct {
		takes   time.Duration
		hasLock bool
		charges int32
	}{
		"with a lock": {18 * time.Second, true, 1},
		"with a lock that outlasts a deactivation": {100 * time.Second, true, 1},
		"without a lock": {18 * time.Second, false, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCashier(t, c.takes, c.hasLock)
				defer time.Sleep(c.takes)
				for attempts := 1; s.pay(t.Context()) != nil; attempts++ {
					require.Less(t, attempts, 20)
				}
				require.Equal(t, c.charges, s.charges.Load())
			})
		})
	}
}

func TestACallWhoseCallerLeavesDuringTheDeactivationIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCashier(t, 18*time.Second, true)
		require.Error(t, s.pay(t.Context()))
		require.Error(t, s.pay(t.Context()))
		time.Sleep(2 * time.Hour)
		require.Equal(t, []string{"1 pay", "1 is stopped"}, s.seen())
	})
}

func TestAnAbortedTurnSavesWhileItsActorWaitsToLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCashier(t, 15*time.Second, true)
		require.Error(t, s.pay(t.Context()))
		s.Moved(t.Context(), func(string, string) bool { return true })
		paid, err := s.GetState(t.Context(), cart("1"), "n")
		require.NoError(t, err)
		require.Equal(t, "1", string(paid.Data))
	})
}

// An SDK without a lock discards the unsaved changes before it runs the hook, so the save has only a part of them.
func TestASaveDuringTheDeactivationHookIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowApp(t, newCluster(t), true, "read")
		saved := make(chan error, 1)
		saveLate := sync.OnceFunc(func() { saved <- s.write("1", "slow") })
		s.deactivate = func(context.Context, host.Actor) error {
			go saveLate()
			time.Sleep(3 * time.Second)
			return nil
		}
		s.abort()
		require.NoError(t, s.call(t.Context(), "1", "next"))
		require.ErrorIs(t, <-saved, fenced.ErrLost)
	})
}

func TestMethodsAreCancelledAgainAfterAWaitInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowApp(t, newCluster(t), true, "read")
		untilClosed := func() time.Duration {
			s.abort()
			aborted := time.Now()
			closed := <-s.closed
			synctest.Wait() // the app sees the closed request before the host sees it return
			require.NoError(t, s.call(t.Context(), "1", "next"))
			return closed.Sub(aborted)
		}
		require.Zero(t, untilClosed())
		require.Zero(t, untilClosed(), "no save was lost")
		require.ErrorIs(t, s.write("1", "slow"), fenced.ErrLost)
		require.Equal(t, 5*time.Minute, untilClosed())
		require.Zero(t, untilClosed())
	})
}

func TestOnlyATurnThatReachesTheAppOutdatesAnEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowApp(t, newCluster(t), true)
		s.turn = func(_ context.Context, c *host.Call) (*app.Response, error) {
			s.headers[c.Request.Path] = c.Request.Header
			return response(""), map[string]error{"broken": io.ErrUnexpectedEOF, "unsent": host.ErrNotRun}[c.Request.Path]
		}
		require.Error(t, s.call(t.Context(), "1", "broken"))
		require.Error(t, s.call(t.Context(), "1", "unsent"))
		require.NoError(t, s.write("1", "broken"))
		require.NoError(t, s.call(t.Context(), "1", "next"))
		require.ErrorIs(t, s.write("1", "broken"), fenced.ErrLost)
	})
}

// queuedStore lets one transaction wait for a minute after isBusy is set. Other calls overtake it.
type queuedStore struct {
	fenced.Backend
	isBusy atomic.Bool
}

func (q *queuedStore) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	if q.isBusy.Swap(false) {
		time.Sleep(time.Minute)
	}
	return q.Backend.TransactActorKeys(ctx, actorType, id, operations)
}

func TestAWaitingSaveNeverFollowsALaterTurn(t *testing.T) {
	for name, c := range map[string]struct {
		reader   string // the actor that has used its state, and has therefore claimed it
		want     error
		wantRead string
	}{
		"the transaction waits": {"1", nil, "1"},
		"its claim waits":       {"2", fenced.ErrLost, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hosts := newCluster(t)
				store := &queuedStore{Backend: hosts.states}
				hosts.states = store
				s := newSlowApp(t, hosts, true)
				require.NoError(t, s.call(t.Context(), c.reader, "read"))
				s.abort()
				store.isBusy.Store(true)
				saved := make(chan error, 1)
				go func() { saved <- s.write("1", "slow") }()
				synctest.Wait()

				require.NoError(t, s.call(t.Context(), "1", "next"))
				next := host.InTurn(t.Context(), s.headers["next"][host.TurnHeader], nil)
				read := func() string {
					item, err := s.GetState(next, cart("1"), "n")
					require.NoError(t, err)
					return string(item.Data)
				}
				require.Equal(t, c.wantRead, read())
				require.NoError(t, s.TransactState(next, cart("1"), save("2")))
				require.ErrorIs(t, <-saved, c.want)
				require.Equal(t, "2", read())
			})
		})
	}
}
