package host_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestIdleActorsAreDeactivated(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{IdleTimeout: time.Hour}, host.Options{Clock: clock})
		step := func(d time.Duration) {
			synctest.Wait()
			clock.Step(d)
			synctest.Wait()
		}
		release := s.holding()
		s.deactivate = func(ctx context.Context, a host.Actor) error {
			assert.NoError(t, s.TransactState(ctx, a, save("7")))
			return nil
		}
		require.NoError(t, s.call(t.Context(), "1", "m"))
		require.NoError(t, s.call(t.Context(), "2", "m"))
		busy := s.start(t.Context(), s, "3", "hold")
		step(59 * time.Minute)
		require.NoError(t, s.call(t.Context(), "1", "again"))
		step(time.Minute)
		require.Equal(t, []string{"1 m", "2 m", "3 hold", "1 again", "2 is idle"}, s.seen())
		require.ErrorIs(t, s.TransactState(t.Context(), cart("2"), save("8")), host.ErrNotActive)
		item, err := s.GetState(t.Context(), cart("2"), "n")
		require.NoError(t, err)
		require.Equal(t, "7", string(item.Data))
		owner, err := s.cluster.states.GetActorKey(t.Context(), "cart", "2", fenced.OwnerKey)
		require.NoError(t, err)
		require.Empty(t, owner.Data)

		close(release)
		require.NoError(t, <-busy)
		step(time.Hour)
		require.Empty(t, s.List(""))
	})
}

func TestCallsWaitForADeactivation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{DrainTimeout: time.Minute}, host.Options{})
		release := s.holding()
		first, second := s.start(t.Context(), s, "1", "hold"), s.start(t.Context(), s, "1", "second")
		go func() { _, _ = s.Deactivate(t.Context(), cart("1")) }()
		synctest.Wait()
		close(release)
		require.NoError(t, <-first)
		require.NoError(t, <-second)
		require.Equal(t, []string{"1 hold", "1 is requested", "1 second"}, s.seen())
	})
}

func TestDraining(t *testing.T) {
	for name, c := range map[string]struct{ drain, limit, want time.Duration }{
		"its own time-out":     {2 * time.Second, time.Minute, 2 * time.Second},
		"no draining":          {0, time.Minute, 0},
		"placement's time-out": {time.Hour, time.Minute, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster(t).add(host.Settings{DrainTimeout: c.drain}, host.Options{})
				release := s.holding()
				moving, staying := s.start(t.Context(), s, "1", "hold"), s.start(t.Context(), s, "2", "hold")
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				defer cancel()
				began := time.Now()
				s.Moved(ctx, func(_, id string) bool { return id == "1" })
				require.ErrorIs(t, <-moving, host.ErrCutOff)
				require.Equal(t, c.want, time.Since(began))
				close(release)
				require.NoError(t, <-staying)
				synctest.Wait()
				require.Equal(t, []string{"1 hold", "2 hold", "1 is moved"}, s.seen())
			})
		})
	}
}

func TestAMoveWaitsOnlyWhileDeactivationsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{DrainTimeout: time.Minute}, host.Options{})
		roundOver := make(chan struct{})
		s.deactivate = func(ctx context.Context, a host.Actor) error {
			if seconds, err := strconv.Atoi(a.ID); err == nil {
				time.Sleep(time.Duration(seconds) * time.Second)
				return nil
			}
			<-roundOver // as in a call of an actor that moves
			assert.NoError(t, s.TransactState(ctx, a, save("1")))
			return nil
		}
		for _, id := range []string{"stuck", "3", "6"} {
			require.NoError(t, s.call(t.Context(), id, "m"))
		}
		began := time.Now()
		s.Moved(t.Context(), func(string, string) bool { return true })
		close(roundOver)
		require.Equal(t, 10*time.Second, time.Since(began))
		synctest.Wait()
		require.Empty(t, s.List(""))
		item, err := s.GetState(t.Context(), cart("stuck"), "n")
		require.NoError(t, err)
		require.Empty(t, item.Data, "the next host may have it")
	})
}

func TestLosingPlacementEndsEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{DrainTimeout: time.Hour}, host.Options{})
		s.holding()
		require.NoError(t, s.call(t.Context(), "1", "m"))
		running := s.start(t.Context(), s, "2", "hold")
		s.Lost(errors.New("no heartbeat"))
		require.ErrorIs(t, <-running, host.ErrCutOff)
		require.ElementsMatch(t, []string{"1 m", "2 hold", "1 is lost", "2 is lost"}, s.seen())
	})
}

func TestAnAppThatMissedADeactivationGetsItAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		require.NoError(t, s.call(t.Context(), "1", "before"))
		missed := 2
		s.deactivate = func(context.Context, host.Actor) error {
			if missed--; missed >= 0 {
				return host.ErrNotRun
			}
			return errors.New("the app does not know the actor")
		}
		s.Unregister(t.Context(), "cart")
		require.Empty(t, s.Counts())
		s.Register("cart", host.Settings{}, handler{s})
		require.False(t, s.Active(cart("1")))
		require.NoError(t, s.call(t.Context(), "1", "after"))
		require.Equal(t, []string{"1 before", "1 is stopped", "1 is stopped", "1 is stopped", "1 after"}, s.seen())
	})
}

func TestReentrantCallsWaitForTheActivation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{Reentrant: true}, host.Options{})
		require.NoError(t, s.call(t.Context(), "1", "before"))
		s.deactivate = func(context.Context, host.Actor) error { return host.ErrNotRun }
		s.Lost(nil)
		s.deactivate = func(context.Context, host.Actor) error {
			time.Sleep(time.Second)
			return nil
		}
		s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
			return response(""), s.TransactState(ctx, c.Actor, save("1"))
		}
		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() { assert.NoError(t, s.call(t.Context(), "1", "m", host.ReentrancyHeader, "one caller")) })
		}
		wg.Wait()
	})
}

func TestNoReentrantCallEntersAfterTheDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{Reentrant: true}, host.Options{})
		s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
			if c.Request.Path == "slow" {
				<-ctx.Done()
				time.Sleep(time.Second)
			}
			return response(""), nil
		}
		go func() { _ = s.call(t.Context(), "1", "slow", host.ReentrancyHeader, "chain") }()
		synctest.Wait()
		go func() { _, _ = s.Deactivate(t.Context(), cart("1")) }()
		synctest.Wait()
		require.NoError(t, s.call(t.Context(), "1", "late", host.ReentrancyHeader, "chain"))
		require.Equal(t, []string{"1 slow", "1 is requested", "1 late"}, s.seen())
	})
}

func TestAnActorThatNeverReachedTheAppGetsNoDeactivation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		require.NoError(t, s.call(t.Context(), "1", "m"))
		s.turn = func(context.Context, *host.Call) (*app.Response, error) { return nil, app.ErrNotListening }
		for _, id := range []string{"1", "2"} {
			require.ErrorIs(t, s.call(t.Context(), id, "m"), host.ErrNotRun)
		}
		s.Lost(nil)
		require.Contains(t, s.seen(), "1 is lost")
		require.NotContains(t, s.seen(), "2 is lost")
		require.Empty(t, s.List(""))
	})
}

func TestARefusedActivationIsDeactivated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := newCluster(t).add(host.Settings{}, host.Options{})
		next := old.cluster.add(host.Settings{}, host.Options{})
		next.stale.Store(true)
		for _, s := range []*sidecar{old, next} {
			s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
				return response(""), s.TransactState(ctx, c.Actor, save(c.Request.Path))
			}
		}
		require.NoError(t, old.call(t.Context(), "1", "1"))
		require.NoError(t, next.call(t.Context(), "1", "2"))
		require.ErrorIs(t, old.call(t.Context(), "1", "3"), fenced.ErrLost)
		item, err := next.GetState(t.Context(), cart("1"), "n")
		require.NoError(t, err)
		require.Equal(t, "2", string(item.Data))
		require.NoError(t, old.call(t.Context(), "1", "4"))
		require.Equal(t, []string{"1 1", "1 3", "1 is lost", "1 4"}, old.seen())
	})
}

func TestRandomEventsNeverOverlapTurns(t *testing.T) {
	for seed := range uint64(10) {
		settings := host.Settings{IdleTimeout: 5 * time.Millisecond, DrainTimeout: 2 * time.Millisecond}
		synctest.Test(t, func(t *testing.T) {
			s := newCluster(t).add(settings, host.Options{})
			var inside, instance [4]atomic.Bool
			occupy := func(id string, active bool) {
				i, _ := strconv.Atoi(id)
				assert.False(t, inside[i].Swap(true), "seed %d", seed)
				assert.True(t, instance[i].Swap(active) || active, "seed %d: two deactivations in a row", seed)
				time.Sleep(time.Millisecond)
				inside[i].Store(false)
			}
			s.turn = func(_ context.Context, c *host.Call) (*app.Response, error) {
				occupy(c.ID, true)
				return response(""), nil
			}
			s.deactivate = func(_ context.Context, a host.Actor) error {
				occupy(a.ID, false)
				return nil
			}
			var wg sync.WaitGroup
			for caller := range uint64(6) {
				wg.Go(func() { actAtRandom(t, s, rand.New(rand.NewPCG(seed, caller))) })
			}
			wg.Wait()
			time.Sleep(time.Second)
			require.Equal(t, []host.Count{{Type: "cart"}}, s.Counts())
			for i := range instance {
				require.False(t, instance[i].Load())
			}
		})
	}
}

func actAtRandom(t *testing.T, s *sidecar, random *rand.Rand) {
	t.Helper()
	for range 60 {
		id := strconv.Itoa(random.IntN(4))
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(random.IntN(5))*time.Millisecond)
		switch random.IntN(12) {
		case 0:
			s.Moved(ctx, func(_, other string) bool { return other == id })
		case 1:
			_, _ = s.Deactivate(ctx, cart(id))
		case 2:
			s.Lost(nil)
		case 3:
			<-ctx.Done()
		case 4, 5:
			_ = s.call(ctx, id, "impatient")
		default:
			assert.NoError(t, s.call(t.Context(), id, "m"))
		}
		cancel()
	}
}

// forgetful is a store that keeps nothing, so that it adds nothing to the memory of the host.
type forgetful struct{ fenced.Backend }

func (forgetful) ActorStore() (state.ActorStore, error) { return state.ActorStore{}, nil }

func (forgetful) GetActorKey(context.Context, string, string, string) (state.Item, error) {
	return state.Item{}, nil
}

func (forgetful) TransactActorKeys(context.Context, string, string, []state.Operation) error {
	return nil
}

// BenchmarkActiveActors reports the memory of 100,000 idle actors that have each claimed their state.
func BenchmarkActiveActors(b *testing.B) {
	const actors = 100_000
	used := func() float64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return float64(m.HeapInuse + m.StackInuse)
	}
	for b.Loop() {
		s := (&cluster{tb: b, states: forgetful{}}).add(host.Settings{}, host.Options{})
		s.quiet = true
		memory, goroutines := used(), runtime.NumGoroutine()
		for i := range actors {
			id := "0b9f1c1e-6c1a-4d0e-9f55-" + strconv.Itoa(100_000_000_000+i)
			require.NoError(b, s.call(b.Context(), id, "m"))
			_, err := s.GetState(b.Context(), cart(id), "n")
			require.NoError(b, err)
		}
		b.ReportMetric((used()-memory)/1e6, "MB")
		b.ReportMetric(float64(runtime.NumGoroutine()-goroutines), "goroutines")
	}
}
