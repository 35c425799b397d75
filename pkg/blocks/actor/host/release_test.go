package host_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// slowToDelete is a store whose deletions wait until a channel is closed.
type slowToDelete struct {
	fenced.Backend
	goOn    chan struct{}
	deleted atomic.Int32
}

func (b *slowToDelete) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	if operations[0].Type == "delete" {
		<-b.goOn
		b.deleted.Add(1)
	}
	return b.Backend.TransactActorKeys(ctx, actorType, id, operations)
}

func TestLimitOfOwnerKeysToDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiting, running = 2, 8
		c := newCluster(t)
		store := &slowToDelete{Backend: c.states, goOn: make(chan struct{})}
		c.states = store
		s := c.add(host.Settings{}, host.Options{MaxActive: waiting})
		use := func(id string) {
			require.NoError(t, s.call(t.Context(), id, "m"))
			require.NoError(t, s.TransactState(t.Context(), cart(id), save("1")))
		}
		for i := range 20 {
			use(strconv.Itoa(i))
			_, err := s.Deactivate(t.Context(), cart(strconv.Itoa(i)))
			require.NoError(t, err)
			synctest.Wait()
		}
		close(store.goOn)
		synctest.Wait()
		require.EqualValues(t, waiting+running, store.deleted.Load())
		use("19") // its key has stayed
	})
}
