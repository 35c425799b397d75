package schedulerapi_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func FuzzCutScope(f *testing.F) {
	for _, seed := range []string{"Cart", "Cart.store-memory", "dapr.internal.default.shop.workflow", "dapr.internal."} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		rest, found := schedulerapi.CutScope(name)
		require.Len(t, rest+found, len(name))
		for _, actorType := range []string{"A" + name, "dapr.internal.default.shop." + name} {
			rest, found = schedulerapi.CutScope(schedulerapi.AddScope(actorType, ".store-abcd2345"))
			require.Equal(t, actorType, rest)
			require.Equal(t, ".store-abcd2345", found)
		}
	})
}
