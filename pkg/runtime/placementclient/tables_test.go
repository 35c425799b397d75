package placementclient

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/ring"
)

// order has the app ids by address for one actor type.
func order(actorType string, replication int64, hosts map[string]string) *placementv1.PlacementTables {
	entry := &placementv1.PlacementTable{LoadMap: make(map[string]*placementv1.Host)}
	for address, appID := range hosts {
		entry.LoadMap[address] = &placementv1.Host{Id: appID}
	}
	return &placementv1.PlacementTables{ReplicationFactor: replication, Entries: map[string]*placementv1.PlacementTable{actorType: entry}}
}

func TestChangesAddUpToTheWholeTable(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	all, err := tables(nil).apply(order("Unused", 10, map[string]string{"u:1": "u"}), true)
	require.NoError(t, err)
	unused := all["Unused"]
	want := make(map[string]string)
	for i := range 300 {
		change := make(map[string]string)
		for range random.IntN(5) {
			change[fmt.Sprint("host:", random.IntN(6))] = []string{"", "", "a", "b"}[random.IntN(4)]
		}
		maps.Copy(want, change)
		maps.DeleteFunc(want, func(_, appID string) bool { return appID == "" })
		all, err = all.apply(order("Cart", 10, change), false)
		require.NoError(t, err)

		address, _ := ring.New(slices.Collect(maps.Keys(want)), 10).Host(fmt.Sprint(i))
		require.Equal(t, Host{Address: address, AppID: want[address]}, all["Cart"].owner(fmt.Sprint(i)))
		whole, err := all.apply(order("Cart", 10, want), true)
		require.NoError(t, err)
		require.Same(t, all["Cart"], whole["Cart"], "an equal table keeps its ring")
		require.NotContains(t, whole, "Unused")
	}
	require.Same(t, unused, all["Unused"])
	require.Nil(t, unused.ring.Load())
}

func TestReplicationIsLimited(t *testing.T) {
	for _, replication := range []int64{-1, 0, maxReplication + 1} {
		_, err := tables(nil).apply(order("Cart", replication, map[string]string{"a:1": "a"}), true)
		require.ErrorContains(t, err, "set its --replicationFactor to between 1 and 10000")
	}
	_, err := tables(nil).apply(nil, true)
	require.NoError(t, err, "a namespace without actors needs none")
}

func FuzzApply(f *testing.F) {
	seed, err := proto.Marshal(order("Cart", 3, map[string]string{"a:1": "a", "b:1": "", "": "c"}))
	require.NoError(f, err)
	f.Add(seed, seed)
	f.Fuzz(func(t *testing.T, whole, change []byte) {
		var all tables
		for i, data := range [][]byte{whole, change} {
			var o placementv1.PlacementTables
			if proto.Unmarshal(data, &o) != nil {
				return
			}
			var err error
			if all, err = all.apply(&o, i == 0); err != nil {
				return
			}
			for _, table := range all {
				require.True(t, table.has(table.owner("1")))
			}
		}
	})
}

func TestActorIsHeldIfAnyAnnouncedTablesMoveIt(t *testing.T) {
	here, err := tables(nil).apply(order("Cart", 1, map[string]string{"a:1": "a"}), true)
	require.NoError(t, err)
	away, err := here.apply(order("Cart", 1, map[string]string{"b:1": "b"}), true)
	require.NoError(t, err)
	_, stable := (&view{tables: []tables{here, away, here}}).owner("Cart", "1")
	require.False(t, stable, "b may have begun to serve it")
}
