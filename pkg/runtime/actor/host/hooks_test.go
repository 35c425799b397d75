package host_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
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
		host.Activating(ctx, onActivate)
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
