package statetest_test

import (
	"context"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
)

func TestARepairOfTheModelNeedsTheLatestMark(t *testing.T) {
	ctx := t.Context()
	driver := statetest.NewDriver(true, func(map[string]string) (*statetest.Model, statetest.Link) {
		return new(statetest.Model), func(_ context.Context, _ bool, operation func() error) error { return operation() }
	})
	require.NoError(t, driver.Init(ctx, contrib.Metadata{}))
	require.NoError(t, driver.Set(ctx, &contrib.SetRequest{Key: "flow||a" + instanceindex.Suffix, Value: []byte("1")}))
	index, err := driver.(instanceindex.Driver).InstanceIndex(ctx, "flow||")
	require.NoError(t, err)
	stale := func() []instanceindex.Mark {
		marks, _, err := index.Stale(ctx)
		require.NoError(t, err)
		return marks
	}
	repair := func(mark instanceindex.Mark) (working []instanceindex.Hit) {
		require.NoError(t, index.Repair(ctx, []instanceindex.Repair{{Mark: mark, Entry: &instanceindex.Entry{Working: true}}}))
		working, err := index.Read(ctx, instanceindex.Range{List: instanceindex.Working}, 10)
		require.NoError(t, err)
		return working
	}

	require.NoError(t, index.Mark(ctx, []string{"a", "missing"}))
	first := stale()
	require.Len(t, first, 1)
	require.NoError(t, index.Mark(ctx, []string{"a"}))
	require.Empty(t, repair(first[0]), "the instance was marked again")
	require.Len(t, repair(stale()[0]), 1)
	require.Empty(t, stale())
}
