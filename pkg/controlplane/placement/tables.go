package placement

import (
	"cmp"
	"maps"
	"strconv"
	"sync"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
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

// with returns t with the tables that other has for some types.
func (t tables) with(types map[string]bool, other tables) tables {
	next := make(tables, len(t))
	maps.Copy(next, t)
	for actorType := range types {
		if next[actorType] = other[actorType]; other[actorType] == nil {
			delete(next, actorType)
		}
	}
	return next
}

func (t tables) lists(actorType string, m *member) bool {
	return t[actorType].GetLoadMap()[m.host.GetName()] != nil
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
		if table == old[actorType] {
			continue
		}
		before := old[actorType].GetLoadMap()
		for name, host := range table.GetLoadMap() {
			if before[name].GetId() != host.GetId() {
				set(actorType, name, host.GetId())
			}
		}
	}
	for actorType, table := range old {
		if table == t[actorType] {
			continue
		}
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
	tables      tables
	version     uint64
	replication int64

	dapr, whole func() *placementv1.PlacementOrder
	changes     map[uint64]*placementv1.PlacementOrder // by the version that they change
	digest      func() placementapi.Digest
}

func newUpdates(t tables, version uint64, replication int64) *updates {
	u := &updates{tables: t, version: version, replication: replication, changes: make(map[uint64]*placementv1.PlacementOrder)}
	u.dapr = sync.OnceValue(func() *placementv1.PlacementOrder { return u.newOrder(placementapi.Update, t) })
	u.whole = sync.OnceValue(func() *placementv1.PlacementOrder { return u.newOrder(placementapi.Update, t.since(nil)) })
	u.digest = sync.OnceValue(func() (d placementapi.Digest) {
		for actorType, table := range t {
			for name, host := range table.GetLoadMap() {
				d.Add(actorType, name, host.GetId(), replication)
			}
		}
		return d
	})
	return u
}

func (u *updates) newOrder(operation string, entries tables) *placementv1.PlacementOrder {
	return &placementv1.PlacementOrder{Operation: operation, Version: u.version, Tables: &placementv1.PlacementTables{
		Entries: entries, ReplicationFactor: u.replication,
		Version: strconv.FormatUint(u.version, 10), //nolint:staticcheck // old sidecars only read this field
	}}
}

// order returns the shortest order that the member understands.
func (u *updates) order(m *member) *placementv1.PlacementOrder {
	switch {
	case m.hello == nil:
		return u.dapr()
	case m.sent != nil:
		if u.changes[m.sent.version] == nil {
			u.changes[m.sent.version] = u.newOrder(placementapi.Change, u.tables.since(m.sent.tables))
		}
		return u.changes[m.sent.version]
	case m.hello.Tables != 0 && m.hello.Tables == u.digest():
		return u.newOrder(placementapi.Change, nil)
	default:
		return u.whole()
	}
}
