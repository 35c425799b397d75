package placementclient

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/protocol/ring"
)

// maxReplication limits the positions of a host on a ring.
const maxReplication = 10000

// tables has the table of each actor type. It is immutable. Versions share the tables that
// they have in common.
type tables map[string]*table

// table has the hosts of one actor type. A nil table has none.
type table struct {
	addresses   []string // sorted
	appIDs      []string // in the order of addresses
	replication int

	// The first lookup builds the ring: a sidecar uses few of the types in its namespace.
	build sync.Once
	ring  atomic.Pointer[ring.Ring]
}

// apply returns the tables after an order. whole is set if it has all hosts, not only changes.
func (ts tables) apply(order *placementv1.PlacementTables, whole bool) (tables, error) {
	replication := order.GetReplicationFactor()
	if len(order.GetEntries()) > 0 && (replication < 1 || replication > maxReplication) {
		return nil, fmt.Errorf("placement's replication factor is %d: set its --replicationFactor to between 1 and %d", replication, maxReplication)
	}
	next := make(tables)
	if !whole {
		maps.Copy(next, ts)
	}
	for actorType, entry := range order.GetEntries() {
		t := merge(next[actorType], entry.GetLoadMap(), whole)
		t.replication = int(replication)
		if len(t.addresses) == 0 {
			delete(next, actorType)
			continue
		}
		next[actorType] = t.after(ts[actorType])
	}
	return next, nil
}

// merge returns a table with the hosts of base, which may be nil, and those of an order.
func merge(base *table, hosts map[string]*placementv1.Host, whole bool) *table {
	var addresses, appIDs []string
	if base != nil {
		addresses, appIDs = base.addresses, base.appIDs
	}
	size := len(addresses) + len(hosts)
	t := &table{addresses: make([]string, 0, size), appIDs: make([]string, 0, size)}
	for _, address := range slices.Sorted(maps.Keys(hosts)) {
		i, found := slices.BinarySearch(addresses, address)
		t.addresses, t.appIDs = append(t.addresses, addresses[:i]...), append(t.appIDs, appIDs[:i]...)
		if found {
			i++
		}
		addresses, appIDs = addresses[i:], appIDs[i:]
		if appID := hosts[address].GetId(); whole || appID != "" {
			t.addresses, t.appIDs = append(t.addresses, address), append(t.appIDs, appID)
		}
	}
	t.addresses, t.appIDs = append(t.addresses, addresses...), append(t.appIDs, appIDs...)
	return t
}

// after returns old if t equals it. Otherwise it returns t, with a ring if old has one.
func (t *table) after(old *table) *table {
	if old == nil || old.replication != t.replication {
		return t
	}
	if slices.Equal(old.addresses, t.addresses) && slices.Equal(old.appIDs, t.appIDs) {
		return old
	}
	if r := old.ring.Load(); r != nil {
		t.build.Do(func() { t.ring.Store(r.With(t.addresses)) })
	}
	return t
}

func (t *table) owner(id string) Host {
	if t == nil {
		return Host{}
	}
	t.build.Do(func() { t.ring.Store(ring.New(t.addresses, t.replication)) })
	address, _ := t.ring.Load().Host(id)
	i, _ := slices.BinarySearch(t.addresses, address)
	return Host{Address: address, AppID: t.appIDs[i]}
}

func (t *table) has(host Host) bool {
	if t == nil {
		return false
	}
	i, found := slices.BinarySearch(t.addresses, host.Address)
	return found && t.appIDs[i] == host.AppID
}

func (ts tables) digest() (d placementapi.Digest) {
	for actorType, t := range ts {
		for i, address := range t.addresses {
			d.Add(actorType, address, t.appIDs[i], int64(t.replication))
		}
	}
	return d
}
