package placement

import (
	"cmp"
	"strconv"
	"sync"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"

	"github.com/hyperdapr/dapr/pkg/placementapi"
)

// tables has the hosts of every actor type. Orders share it, so it is never changed.
type tables map[string]*placementv1.PlacementTable

// tablesOf returns the hosts of every actor type. If two streams report the same host name,
// the older one wins, so that another app cannot take over the name. A host that is set aside
// keeps only the types that no other replica of its app can take.
func tablesOf(members []*member) tables {
	taken := takenTypes(members)
	entries := make(tables)
	byName := make(map[string]*placementv1.Host)
	for _, m := range members {
		if !hasActors(m.host) {
			continue
		}
		name := m.host.GetName()
		host := cmp.Or(byName[name], &placementv1.Host{Name: name, Port: m.host.GetPort(), Id: m.host.GetId()})
		byName[name] = host
		for _, actorType := range m.host.GetEntities() {
			if m.isAside() && taken[m.host.GetId()][actorType] {
				continue
			}
			table := entries[actorType]
			if table == nil {
				table = &placementv1.PlacementTable{LoadMap: make(map[string]*placementv1.Host)}
				entries[actorType] = table
			}
			table.LoadMap[name] = host
		}
	}
	return entries
}

// takenTypes returns, for each app with a host that is set aside, the types of its other hosts.
func takenTypes(members []*member) map[string]map[string]bool {
	taken := make(map[string]map[string]bool)
	for _, m := range members {
		if m.isAside() {
			taken[m.host.GetId()] = make(map[string]bool)
		}
	}
	for _, m := range members {
		if types := taken[m.host.GetId()]; types != nil && hasActors(m.host) && !m.isAside() {
			for _, actorType := range m.host.GetEntities() {
				types[actorType] = true
			}
		}
	}
	return taken
}

// since returns the entries of the order placementapi.Change that turns old into t.
func (t tables) since(old tables) tables {
	change := make(tables)
	set := func(actorType, name, appID string) {
		if change[actorType] == nil {
			change[actorType] = &placementv1.PlacementTable{LoadMap: make(map[string]*placementv1.Host)}
		}
		change[actorType].LoadMap[name] = &placementv1.Host{Id: appID}
	}
	for actorType, table := range t {
		before := old[actorType].GetLoadMap()
		for name, host := range table.GetLoadMap() {
			if before[name].GetId() != host.GetId() {
				set(actorType, name, host.GetId())
			}
		}
	}
	for actorType, table := range old {
		after := t[actorType].GetLoadMap()
		for name := range table.GetLoadMap() {
			if after[name] == nil {
				set(actorType, name, "")
			}
		}
	}
	return change
}

// updates has the orders that bring sidecars to one version of the tables. Each is made when
// the first sidecar needs it.
type updates struct {
	dapr, whole, change, nothing func() *placementv1.PlacementOrder
	digest                       func() placementapi.Digest
}

func newUpdates(previous, t tables, version uint64, replication int64) *updates {
	order := func(operation string, entries func() tables) func() *placementv1.PlacementOrder {
		return sync.OnceValue(func() *placementv1.PlacementOrder {
			return &placementv1.PlacementOrder{Operation: operation, Version: version, Tables: &placementv1.PlacementTables{
				Entries: entries(), ReplicationFactor: replication,
				Version: strconv.FormatUint(version, 10), // old sidecars only read this field
			}}
		})
	}
	return &updates{
		dapr:    order(placementapi.Update, func() tables { return t }),
		whole:   order(placementapi.Update, func() tables { return t.since(nil) }),
		change:  order(placementapi.Change, func() tables { return t.since(previous) }),
		nothing: order(placementapi.Change, func() tables { return nil }),
		digest: sync.OnceValue(func() (d placementapi.Digest) {
			for actorType, table := range t {
				for name, host := range table.GetLoadMap() {
					d.Add(actorType, name, host.GetId(), replication)
				}
			}
			return d
		}),
	}
}

// order returns the shortest order that the member understands.
func (u *updates) order(m *member) *placementv1.PlacementOrder {
	switch {
	case m.hello == nil:
		return u.dapr()
	case m.hasTables:
		return u.change()
	case m.hello.Tables != 0 && m.hello.Tables == u.digest():
		return u.nothing()
	default:
		return u.whole()
	}
}
