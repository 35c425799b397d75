package host_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func put(key, value string) state.Operation {
	return state.Operation{Type: "upsert", SaveRequest: state.SaveRequest{Key: key, Value: []byte(value)}}
}

func drop(key string) state.Operation {
	return state.Operation{Type: "delete", SaveRequest: state.SaveRequest{Key: key}}
}

// read and write use the state of the cart "1" as a hook does.
func (r *replica) read(key string) string {
	item, err := r.GetState(r.t.Context(), cart("1"), key)
	assert.NoError(r.t, err)
	return string(item.Data)
}

func (r *replica) write(operations ...state.Operation) {
	assert.NoError(r.t, r.TransactState(r.t.Context(), cart("1"), operations))
}

func (r *replica) stored(key string) string {
	item, err := r.cluster.states.GetActorKey(r.t.Context(), "cart", "1", key)
	require.NoError(r.t, err)
	return string(item.Data)
}

// onNextReset gives the next reset these hooks and this result.
func (r *replica) onNextReset(onActivate, onDeactivate func(), result error) {
	usual := r.deactivate
	r.deactivate = func(ctx context.Context, a host.Actor) error {
		r.deactivate = usual
		r.counts.Delete(a.ID)
		host.Activating(ctx, onActivate, func() {})
		onDeactivate()
		return result
	}
}

func TestAResetStoresOnlyTheActivationOfANewInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := staleReplica(t)
		a.onNextReset(func() {
			assert.Equal(t, "2", a.read("n"))
			a.write(put("n", "10"), put("session", "open"), put("pending", "5"))
		}, func() {
			assert.Equal(t, "open", a.read("session"))
			a.write(drop("pending"), put("flushed", "5"), put("n", "0")) // No method has loaded its field n.
		}, nil)
		require.Equal(t, 11, a.must("1", "add"))
		require.Equal(t, []string{"open", "5", ""}, []string{a.stored("session"), a.stored("pending"), a.stored("flushed")})
		a.moveAll()
		a.must("1", "get")
		require.Equal(t, 1, a.resets())
	})
}

func TestAResetShowsAStaleInstanceItsWritesButStoresNone(t *testing.T) {
	for name, onActivate := range map[string]func(*replica){
		"it is idle":                 func(*replica) {},
		"it saves in the background": func(a *replica) { a.write(put("n", "1")); a.read("other") },
	} {
		synctest.Test(t, func(t *testing.T) {
			a := staleReplica(t)
			a.onNextReset(func() { onActivate(a) }, func() {
				assert.Empty(t, a.read("visits"), name)
				a.read("n") // as the JavaScript SDK does before it saves a key
				a.write(put("n", "1"), put("visits", "1"))
				assert.Equal(t, "1", a.read("visits"), name)
				a.write(drop("n"))
				assert.Empty(t, a.read("n"), name)
			}, nil)
			require.Equal(t, 2, a.must("1", "get"), name)
			require.Empty(t, a.read("visits"), name)
			require.Empty(t, a.stored("visits"), name)
		})
	}
}

func TestDiscardedWritesAreKeptUpToALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, large := staleReplica(t), strings.Repeat("x", 3<<20)
		a.onNextReset(func() {}, func() {
			a.write(put("first", large), put("first", large), put("n", "1"))
			a.write(put("n", large))
			assert.Len(t, a.read("first"), len(large))
			assert.Equal(t, "2", a.read("n"))
		}, nil)
		require.Equal(t, 2, a.must("1", "get"))
	})
}

func TestANewInstanceThatOutlivesItsResetIsResetWhenItIsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := staleReplica(t)
		a.onNextReset(func() { a.read("n") }, func() { a.counts.Store("1", 2) }, host.ErrActivation)
		require.ErrorIs(t, a.call(t.Context(), "1", "get"), host.ErrActivation)
		b := newReplica(t, a.cluster, "b")
		require.Equal(t, 3, b.must("1", "add"))
		b.moveAll()
		require.Equal(t, 3, a.must("1", "get"))
	})
}

func TestOnlyACallForWhichTheAppWaitsShowsAnActivation(t *testing.T) {
	for name, c := range map[string]struct {
		request func(*replica)
		// stall is how long the app responds to nothing.
		stall      time.Duration
		hasRunHook bool
	}{
		"a read":                   {func(a *replica) { a.read("n") }, 0, true},
		"a timer":                  {func(a *replica) { a.NoteCall(a.t.Context(), cart("1")) }, 0, true},
		"a read in the background": {func(a *replica) { go a.read("n"); synctest.Wait() }, 0, false},
		"the same in a busy app":   {func(a *replica) { go a.read("n") }, time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := staleReplica(t)
			a.deactivate = func(ctx context.Context, _ host.Actor) error {
				a.deactivate = nil
				ping := func() { time.Sleep(c.stall) }
				request := func() {
					c.request(a)
					time.Sleep(c.stall)
				}
				assert.Equal(t, c.hasRunHook, host.Activating(ctx, request, ping), name)
				assert.False(t, host.Activating(ctx, func() {}, ping), name)
				assert.True(t, host.HasCalled(ctx), name)
				time.Sleep(time.Second)
				return nil
			}
			a.must("1", "ping")
			require.Equal(t, 1, a.resets())
		})
	}
}

func TestANewInstanceWhoseTurnNeverComesIsResetWhenItIsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := staleReplica(t)
		caller, leave := context.WithCancel(t.Context())
		a.onNextReset(func() { a.read("n") }, func() { a.counts.Store("1", 2); leave() }, nil)
		require.ErrorIs(t, a.call(caller, "1", "get"), context.Canceled)
		b := newReplica(t, a.cluster, "b")
		require.Equal(t, 3, b.must("1", "add"))
		b.moveAll()
		require.Equal(t, 3, a.must("1", "get"))
	})
}

func TestTheDeactivationHookOfALostActorNeitherFailsNorWrites(t *testing.T) {
	for _, method := range []string{"add", "ping"} { // Only the former claims the actor.
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			a, b := newReplica(t, c, "a"), newReplica(t, c, "b")
			a.must("1", method)
			count := b.must("1", "add")
			a.deactivate = func(context.Context, host.Actor) error {
				assert.Empty(t, a.read("visits"))
				a.write(put("n", "100"), put("visits", "1"))
				assert.Equal(t, "1", a.read("visits"))
				a.write(put("visits", "2"))
				return nil
			}
			a.expired.Store(true)
			a.Lost(nil)
			require.Contains(t, a.seen(), "1 is lost")
			require.Empty(t, a.stored("visits"))
			require.Equal(t, count+1, b.must("1", "add"))
		})
	}
}

func TestTheSaveOfALostActorsAbortedTurnFails(t *testing.T) {
	for turnTime, wantOfHook := range map[time.Duration]error{100 * time.Millisecond: nil, 3 * time.Second: fenced.ErrLost} {
		synctest.Test(t, func(t *testing.T) {
			s := newCluster(t).add(host.Settings{}, host.Options{})
			ofTurn, ofHook := make(chan error, 1), make(chan error, 1)
			s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
				return host.Outlast(ctx, s.Host, c.Actor, func(ctx context.Context) (*app.Response, error) {
					time.Sleep(turnTime)
					ofTurn <- s.TransactState(ctx, c.Actor, save("1"))
					return response(""), nil
				})
			}
			s.deactivate = func(ctx context.Context, a host.Actor) error {
				ofHook <- s.TransactState(ctx, a, save("2"))
				time.Sleep(5 * time.Second)
				return nil
			}
			go func() { assert.Error(t, s.call(t.Context(), "1", "slow")) }()
			synctest.Wait()
			s.Lost(nil)
			require.ErrorIs(t, <-ofTurn, fenced.ErrLost)
			require.ErrorIs(t, <-ofHook, wantOfHook)
			time.Sleep(time.Minute)
		})
	}
}
