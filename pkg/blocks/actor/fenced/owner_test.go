package fenced_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	block "github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// shared returns a store in memory, from which owner keys are deleted.
func shared(t *testing.T) *block.Block {
	t.Helper()
	typ := "state.test" + strings.ToLower(rand.Text())
	block.Drivers.Register(typ, func(*slog.Logger) state.Store { return inmemory.New(logger.NewLogger("test")) })
	b := block.New(block.Options{AppID: "shop", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
	spec := component.Spec{Name: "store", Type: typ, Version: "v1", Metadata: map[string]string{"actorStateStore": "true"}}
	require.NoError(t, b.Components().Open(t.Context(), spec))
	t.Cleanup(func() { require.NoError(t, b.Components().Close(context.WithoutCancel(t.Context()), "store")) })
	return b
}

func set(t *testing.T, s *fenced.State, value string) error {
	t.Helper()
	return s.Transact(t.Context(), []block.Operation{upsert("n", value)})
}

// delaying responds to its first write with a time-out, and keeps it for the test to execute.
type delaying struct {
	*block.Block
	delayed []block.Operation
}

func (d *delaying) TransactActorKeys(ctx context.Context, actorType, id string, operations []block.Operation) error {
	if d.delayed == nil {
		d.delayed = operations
		return context.DeadlineExceeded
	}
	return d.Block.TransactActorKeys(ctx, actorType, id, operations)
}

func TestADelayedClaimDoesNotReviveItsActivation(t *testing.T) {
	b := shared(t)
	slow := &delaying{Block: b}
	old := fenced.New(slow).Activate("cart", "1", placed)
	require.ErrorIs(t, set(t, old, "1"), context.DeadlineExceeded)
	require.NoError(t, set(t, old, "1"))

	successor := fenced.New(b).Activate("cart", "1", placed)
	require.NoError(t, set(t, successor, "2"))
	require.NoError(t, successor.Release(t.Context()))
	require.NoError(t, b.TransactActorKeys(t.Context(), "cart", "1", slow.delayed))
	require.ErrorIs(t, set(t, old, "3"), fenced.ErrLost)
}

func TestAnAppThatOutlivesItsSidecar(t *testing.T) {
	// moved returns the sidecars of a cart that has gone from the first one to the second, without a release.
	moved := func(t *testing.T) (b *block.Block, first *fenced.Store) {
		t.Helper()
		b = shared(t)
		first = fenced.NewFor(b, "first", "")
		require.NoError(t, set(t, first.Activate("cart", "1", placed), "1"))
		second := fenced.NewFor(b, "second", "").Activate("cart", "1", placed)
		require.NoError(t, set(t, second, "2"))
		require.NoError(t, second.Release(t.Context()))
		return b, first
	}
	requireNoOwnerKey := func(t *testing.T, b *block.Block) {
		t.Helper()
		item, err := b.GetActorKey(t.Context(), "cart", "1", fenced.OwnerKey)
		require.NoError(t, err)
		require.Empty(t, item.Data)
	}
	t.Run("its old instance cannot write, and the next one can", func(t *testing.T) {
		b, _ := moved(t)
		restarted := fenced.NewFor(b, "first", "")
		old := restarted.Activate("cart", "1", placed)
		_, err := old.Get(t.Context(), "other")
		require.NoError(t, err)
		require.ErrorIs(t, set(t, old, "2"), fenced.ErrLost)
		next := restarted.Activate("cart", "1", placed)
		require.NoError(t, set(t, next, "3"))
		require.NoError(t, next.Release(t.Context()))
		requireNoOwnerKey(t, b)
	})
	t.Run("an instance that reads first can write", func(t *testing.T) {
		b, _ := moved(t)
		s := fenced.NewFor(b, "first", "").Activate("cart", "1", placed)
		_, err := s.Get(t.Context(), "n")
		require.NoError(t, err)
		require.NoError(t, set(t, s, "3"))
		require.NoError(t, s.Release(t.Context()))
		requireNoOwnerKey(t, b)
	})
	t.Run("an app that has been reset can write", func(t *testing.T) {
		b, _ := moved(t)
		restarted := fenced.NewFor(b, "first", "")
		s := restarted.Activate("cart", "1", placed)
		s.Reset()
		require.NoError(t, set(t, s, "3"))
		require.NoError(t, s.Release(t.Context()))
		requireNoOwnerKey(t, b)
	})
	t.Run("a sidecar that has lived on has deactivated the instance", func(t *testing.T) {
		b, first := moved(t)
		s := first.Activate("cart", "1", placed)
		require.NoError(t, set(t, s, "3"))
		require.NoError(t, s.Release(t.Context()))
		requireNoOwnerKey(t, b)
	})
	t.Run("without another host, the instance has missed nothing", func(t *testing.T) {
		b := shared(t)
		for range 2 {
			require.NoError(t, set(t, fenced.NewFor(b, "first", "").Activate("cart", "1", placed), "1"))
		}
	})
}

func TestASidecarThatRestartsAtAnotherAddress(t *testing.T) {
	type host struct{ address, replica string }
	for name, tt := range map[string]struct {
		hosts []host // each is killed after its write
		want  error  // for the write of the last one
	}{
		"its app has missed a write":          {[]host{{"1", "a"}, {"2", "b"}, {"3", "a"}}, fenced.ErrLost},
		"the replicas have swapped addresses": {[]host{{"1", "a"}, {"1", "b"}, {"2", "a"}}, fenced.ErrLost},
		"it was of an older release":          {[]host{{"1", ""}, {"2", "b"}, {"1", "a"}}, fenced.ErrLost},
		"its app has missed nothing":          {[]host{{"1", "a"}, {"2", "a"}}, nil},
		"a new replica has the old address":   {[]host{{"1", "a"}, {"2", "b"}, {"1", "c"}}, nil},
	} {
		b := shared(t)
		var err error
		for _, h := range tt.hosts {
			require.NoError(t, err, name)
			err = set(t, fenced.NewFor(b, h.address, h.replica).Activate("cart", "1", placed), "1")
		}
		require.ErrorIs(t, err, tt.want, name)
	}
}
