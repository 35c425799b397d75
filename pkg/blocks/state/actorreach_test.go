package state_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

func TestReachActorStore(t *testing.T) {
	require.NoError(t, newBlock(t).ReachActorStore(t.Context()), "there is no store to lose")

	b := newBlock(t, spiedOn("s", map[string]string{"actorStateStore": "true"}))
	driver, troubles := spy(t, "s"), 0
	b.OnActorStoreTrouble(func() { troubles++ })
	write := func() error {
		return b.TransactActorKeys(t.Context(), "Cart", "1", []state.Operation{{Type: "upsert", SaveRequest: state.SaveRequest{Key: "k", Value: []byte("1")}}})
	}
	require.NoError(t, write())
	require.NoError(t, b.ReachActorStore(t.Context()))
	require.Zero(t, troubles)

	driver.fail = errors.New("no route to host")
	_, err := b.GetActorKey(t.Context(), "Cart", "1", "k")
	require.Error(t, err)
	require.ErrorContains(t, b.ReachActorStore(t.Context()), "no route to host")
	require.Equal(t, 1, troubles, "the probe itself is no trouble")

	driver.fail = nil
	driver.entered, driver.leave = make(chan struct{}), make(chan struct{})
	defer close(driver.leave)
	hangingProbe := func(meanwhile func()) error {
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() { result <- b.ReachActorStore(ctx) }()
		<-driver.entered
		meanwhile()
		cancel()
		return <-result
	}
	require.ErrorIs(t, hangingProbe(func() {}), context.Canceled)
	require.NoError(t, hangingProbe(func() { require.NoError(t, write()) }), "a store that responds to others is only busy")
	require.NoError(t, hangingProbe(func() {
		require.NoError(t, b.Save(t.Context(), "s", []state.SaveRequest{{Key: "k", Value: []byte("1")}}))
	}), "also if those are the app's own calls")
}
