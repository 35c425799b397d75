package host_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// link is a sidecar's connection to the store. It counts the requests, and can be slow or cut.
type link struct {
	fenced.Backend
	delay    atomic.Int64 // a time.Duration
	isCut    atomic.Bool
	requests atomic.Int64
}

func (l *link) travel(ctx context.Context) error {
	l.requests.Add(1)
	if l.isCut.Load() {
		return errors.New("the store is unreachable")
	}
	delay := time.Duration(l.delay.Load())
	if delay == 0 { // in a bubble, concurrent selects on expired timers crash the race detector: https://go.dev/issue/78156
		return ctx.Err()
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *link) GetActorKey(ctx context.Context, actorType, id, key string) (state.Item, error) {
	if err := l.travel(ctx); err != nil {
		return state.Item{}, err
	}
	return l.Backend.GetActorKey(ctx, actorType, id, key)
}

func (l *link) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	if err := l.travel(ctx); err != nil {
		return err
	}
	return l.Backend.TransactActorKeys(ctx, actorType, id, operations)
}

// replica is an app that can outlive its sidecar. Like an SDK, it caches each cart's count until the deactivation, whose
// hook saves it again. The method "add" increments the count, "get" returns it, and any other uses no state.
type replica struct {
	*sidecar
	t    *testing.T
	name string
	link *link
	// unreachable is the result of each deactivation, unless it is nil.
	unreachable error
	counts      sync.Map
}

func newReplica(t *testing.T, c *cluster, name string) *replica {
	t.Helper()
	r := &replica{t: t, name: name}
	r.startSidecar(c)
	return r
}

func (r *replica) startSidecar(c *cluster) {
	r.link = &link{Backend: c.states}
	s := c.add(host.Settings{}, host.Options{State: fenced.NewFor(r.link, "10.0.0.1:"+strconv.Itoa(rand.Int()), r.name)})
	s.stale.Store(true) // the test chooses the host of each call
	s.turn = r.serve
	s.deactivate = func(ctx context.Context, a host.Actor) error {
		if r.sidecar != s {
			return app.ErrUnreachable
		}
		if r.unreachable != nil {
			return r.unreachable
		}
		count, isCached := r.counts.LoadAndDelete(a.ID)
		hookSaves := r.link.delay.Load() == 0 && r.t.Context().Err() == nil // with a slow store, the tests time the sidecar alone
		if isCached && hookSaves {
			assert.NoError(r.t, s.TransactState(ctx, a, save(strconv.Itoa(count.(int)))), "a hook that fails crashes a JavaScript app")
		}
		return nil
	}
	r.sidecar = s
}

// killSidecar replaces the sidecar without a deactivation.
func (r *replica) killSidecar() {
	r.link.isCut.Store(true)
	r.startSidecar(r.cluster)
}

func (r *replica) restartSidecar() {
	require.NoError(r.t, r.Close(r.t.Context()))
	r.startSidecar(r.cluster)
}

func (r *replica) serve(ctx context.Context, c *host.Call) (*app.Response, error) {
	if c.Request.Path != "add" && c.Request.Path != "get" {
		return response(""), nil
	}
	cached, isCached := r.counts.Load(c.ID)
	count, _ := cached.(int)
	if !isCached {
		item, err := r.GetState(ctx, c.Actor, "n")
		if err != nil {
			return nil, err
		}
		count, _ = strconv.Atoi(string(item.Data))
	}
	if c.Request.Path == "add" {
		count++
		if err := r.TransactState(ctx, c.Actor, save(strconv.Itoa(count))); err != nil {
			return nil, err
		}
	}
	r.counts.Store(c.ID, count)
	return response(strconv.Itoa(count)), nil
}

func (r *replica) must(id, method string) (count int) {
	r.t.Helper()
	resp, err := r.Call(r.t.Context(), host.Call{Actor: cart(id), Request: &app.Request{Path: method}})
	require.NoError(r.t, err)
	count, _ = strconv.Atoi(string(resp.Data))
	return count
}

func (r *replica) moveAll() { r.Moved(r.t.Context(), func(string, string) bool { return true }) }

func (r *replica) resets() int {
	return len(slices.DeleteFunc(r.seen(), func(event string) bool { return !strings.HasSuffix(event, " is stale") }))
}

// warmUp activates the actors that a sidecar checks in any case.
func (r *replica) warmUp() {
	for i := range 100 {
		r.must("first-"+strconv.Itoa(i), "ping")
	}
}

// staleReplica returns a replica whose app has the count 1 for the cart "1", although the store has 2.
func staleReplica(t *testing.T) *replica {
	t.Helper()
	c := newCluster(t)
	a, b := newReplica(t, c, "a"), newReplica(t, c, "b")
	a.must("1", "add")
	a.killSidecar()
	b.must("1", "add")
	b.moveAll()
	return a
}

func TestOnlyAnActorThatAnotherReplicaHasHadIsReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		a, b := newReplica(t, c, "a"), newReplica(t, c, "b")
		a.must("moved", "add")
		a.must("stayed", "add")
		a.killSidecar()
		b.must("moved", "add")
		b.moveAll()

		a.warmUp()
		require.Equal(t, 2, a.must("moved", "get"), "neither the cache nor the hook's save counts")
		require.Equal(t, 3, a.must("moved", "add"))
		require.Equal(t, 2, a.must("stayed", "add"))
		require.Equal(t, []string{"moved is stale", "moved get", "moved add", "stayed add"}, a.seen()[100:])
	})
}

func TestOnlyAResponseOfTheAppConfirmsADeactivation(t *testing.T) {
	for result, resets := range map[error]int{
		app.ErrUnreachable: 1, app.ErrNotListening: 1, app.ErrInterrupted: 1, host.ErrNotRun: 1,
		resiliency.StatusError(http.StatusTooManyRequests):     1,
		resiliency.StatusError(http.StatusBadGateway):          1,
		resiliency.StatusError(http.StatusServiceUnavailable):  1,
		resiliency.StatusError(http.StatusGatewayTimeout):      1,
		resiliency.StatusError(http.StatusNotFound):            0,
		resiliency.StatusError(http.StatusInternalServerError): 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			a, b := newReplica(t, c, "a"), newReplica(t, c, "b")
			a.warmUp()
			a.must("1", "add")
			a.unreachable = result
			a.moveAll()
			a.unreachable = nil
			b.must("1", "add")
			b.moveAll()
			a.must("1", "ping")
			require.Equal(t, resets, a.resets(), result)
		})
	}
}

func TestAClosedPortDoesNotShowThatTheAppHasForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		a, b := newReplica(t, c, "a"), newReplica(t, c, "b")
		a.must("1", "add")
		a.Restarted(time.Now(), func(string) bool { return true })
		synctest.Wait()
		b.must("1", "add")
		b.moveAll()
		require.Equal(t, 3, a.must("1", "add"))
	})
}

func TestOnlyWhatTheRunningAppHasMissedNeedsAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := staleReplica(t)
		b := newReplica(t, a.cluster, "b")
		a.must("2", "add")
		a.counts.Clear()
		a.AppEnded(func(string) bool { return true })
		synctest.Wait()
		b.must("2", "add")
		b.moveAll()
		require.Equal(t, 2, a.must("1", "get"))
		require.Equal(t, 2, a.must("2", "get"))
		require.Equal(t, []string{"2 add", "1 get", "2 get"}, a.seen())

		for want := 3; want <= 4; want++ { // Each missed deactivation begins another run.
			a.unreachable = app.ErrUnreachable
			a.moveAll()
			a.unreachable = nil
			b.must("1", "add")
			b.moveAll()
			require.Equal(t, want, a.must("1", "get"))
		}
	})
}

func TestAnActorIsResetOnceEvenIfItUsesNoState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := staleReplica(t)
		for range 3 {
			a.must("1", "ping")
			a.moveAll()
		}
		require.Equal(t, 1, a.resets())
	})
}

func TestNoTurnRunsUntilItsResetIsConfirmed(t *testing.T) {
	for result, want := range map[error]error{app.ErrUnreachable: host.ErrNotRun, host.ErrActivation: host.ErrActivation} {
		synctest.Test(t, func(t *testing.T) {
			a := staleReplica(t)
			a.unreachable = fmt.Errorf("%w", result)
			require.ErrorIs(t, a.call(t.Context(), "1", "get"), want)
			require.NotContains(t, a.seen(), "1 get")
			require.Empty(t, a.List(""))
			a.unreachable = nil
			require.Equal(t, 2, a.must("1", "get"))
		})
	}
}

func TestAResetRefusesTheSaveOfAnEarlierTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		a, b := newReplica(t, c, "a"), newReplica(t, c, "b")
		var turn []string
		a.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
			turn = c.Request.Header[host.TurnHeader]
			return a.serve(ctx, c)
		}
		a.must("1", "add")
		a.killSidecar()
		b.must("1", "add")
		b.moveAll()
		var late error
		a.deactivate = func(ctx context.Context, actor host.Actor) error {
			late = a.TransactState(host.InTurn(ctx, turn, nil), actor, save("7"))
			return nil
		}
		a.must("1", "ping")
		require.ErrorIs(t, late, host.ErrNotActive)
	})
}

func TestAStoreThatHangsDelaysAnActivationByASecond(t *testing.T) {
	hanging := func(t *testing.T) *replica {
		t.Helper()
		a := staleReplica(t)
		a.link.delay.Store(int64(time.Hour))
		began := time.Now()
		a.must("1", "ping")
		a.must("1", "ping")
		require.Equal(t, time.Second, time.Since(began))
		require.Zero(t, a.resets())
		a.link.delay.Store(0)
		time.Sleep(5 * time.Second) // until the read that hangs has timed out
		return a
	}
	for name, afterwards := range map[string]func(*testing.T, *replica){
		"a later turn repeats the check": func(t *testing.T, a *replica) {
			t.Helper()
			require.Equal(t, 2, a.must("1", "get"))
		},
		"the first write fails, although its key was read again": func(t *testing.T, a *replica) {
			t.Helper()
			_, err := a.GetState(t.Context(), cart("1"), "n")
			require.NoError(t, err)
			require.ErrorIs(t, a.TransactState(t.Context(), cart("1"), save("1")), fenced.ErrLost)
			require.Equal(t, 2, a.must("1", "get"))
		},
		"the first read causes a reset": func(t *testing.T, a *replica) {
			t.Helper()
			_, err := a.GetState(t.Context(), cart("1"), "other")
			require.NoError(t, err)
			require.Equal(t, 2, a.must("1", "get"))
		},
		"the save of the deactivation is discarded": func(_ *testing.T, a *replica) { a.moveAll() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := hanging(t)
				afterwards(t, a)
				require.Equal(t, "2", a.stored("n"))
				require.Equal(t, 3, a.must("1", "add"))
			})
		})
	}
}

func TestRoundTripsOfAnActivation(t *testing.T) {
	for name, c := range map[string]struct {
		before              func(*replica)
		stateless, stateful int64
	}{
		"a new replica":             {func(*replica) {}, 0, 5},
		"after a graceful restart":  {(*replica).restartSidecar, 0, 5},
		"after its sidecar's crash": {(*replica).killSidecar, 1, 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newReplica(t, newCluster(t), "a")
			r.must("earlier", "add")
			c.before(r)
			r.warmUp()
			r.must("earlier", "add")
			cost := func(id, method string) int64 {
				before := r.link.requests.Load()
				r.must(id, method)
				return r.link.requests.Load() - before
			}
			require.Equal(t, c.stateless, cost("1", "ping"), name)
			require.Zero(t, cost("1", "ping"), name)
			require.Equal(t, c.stateful, cost("2", "add"), name) // two for the claim, one for the read, and two for the write
			require.EqualValues(t, 2, cost("2", "add"), name)
		})
	}
}

func TestAHealthyAppGetsNoResetInARollingRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		from, to := newReplica(t, c, "a"), newReplica(t, c, "b")
		for round := 1; round <= 4; round++ {
			from.link.delay.Store(int64(10 * time.Millisecond)) // so that a release in the background would lose to the next claim
			to.link.delay.Store(0)
			for i := range 20 {
				require.Equal(t, round, from.must(strconv.Itoa(i), "add"))
			}
			from.moveAll()
			for i := range 20 {
				require.Equal(t, round, to.must(strconv.Itoa(i), "get"))
			}
			require.Zero(t, from.resets()+to.resets())
			from.restartSidecar()
			from, to = to, from
		}
	})
}

func TestAStoreThatHangsDelaysAMoveOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplica(t, newCluster(t), "a")
		for i := range 1000 {
			r.must(strconv.Itoa(i), "add")
		}
		r.link.delay.Store(int64(time.Hour))
		began := time.Now()
		r.moveAll()
		require.Equal(t, 250*time.Millisecond, time.Since(began))
		require.Empty(t, r.List(""))
	})
}

func TestRandomFailuresNeverShowStaleState(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			random, c := rand.New(rand.NewPCG(seed, 0)), newCluster(t)
			replicas := []*replica{newReplica(t, c, "a"), newReplica(t, c, "b"), newReplica(t, c, "c")}
			at, want := replicas[0], make(map[string]int)
			for step := range 60 {
				switch random.IntN(7) {
				case 0:
					at.killSidecar()
					at.warmUp()
				case 1: // its proxy is away
					at.unreachable = app.ErrNotListening
					at.moveAll()
					at.unreachable = nil
				case 2:
					at.restartSidecar()
					at.warmUp()
				default:
					at.moveAll()
				}
				at = replicas[random.IntN(len(replicas))]
				for range 4 {
					id, method := strconv.Itoa(random.IntN(3)), []string{"add", "get"}[random.IntN(2)]
					if method == "add" {
						want[id]++
					}
					require.Equal(t, want[id], at.must(id, method), "seed %d, step %d", seed, step)
				}
			}
		})
	}
}
