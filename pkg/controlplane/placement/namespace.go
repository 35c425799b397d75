package placement

import (
	"maps"
	"slices"
	"time"
)

// namespace holds the sidecars of one namespace, which share the same tables. The
// directory's mutex guards all fields.
//
// A change of actor types takes one round, which has only the apps that host them. Rounds of
// different apps run at the same time. Every other sidecar then catches up in a round of its
// own, so a slow one delays only its app. Old tables are safe for a caller, because a host
// refuses the calls of actors that it does not have.
type namespace struct {
	*directory

	name    string
	members []*member // those that have sent a report, oldest first
	// absent has the members that have lost their stream, and may serve until their lease ends.
	absent map[*member]struct{}
	// inquiries has the running ones, by app id.
	inquiries map[string]*inquiry
	// version numbers the valid tables. It is 0 before the first round and only grows.
	version uint64
	tables  tables
	updates *updates // for these tables
	// issued is the highest version of any round.
	issued uint64
	// changed is set when the tables may differ from the reports of the members.
	changed bool
	// resuming is set while members may serve with the tables of an earlier leader. Nobody knows
	// which actors these give them, so the next round has all members.
	resuming bool
	rounds   []*round // those that change the tables

	window    *time.Timer // runs while changes are collected
	collected bool        // the window has ended
}

// proceed continues the rounds and begins the needed ones. Call it after every change.
func (n *namespace) proceed() {
	for again := true; again; {
		if len(n.members) == 0 && len(n.absent) == 0 {
			n.close()
			return
		}
		again = false
		for _, r := range slices.Clone(n.rounds) {
			again = n.advance(r) || again
		}
		again = n.plan() || again
		for _, m := range slices.Clone(n.members) {
			again = n.catchUp(m) || again
		}
	}
}

// plan begins the rounds for the changes whose apps are free, and reports whether there were any.
func (n *namespace) plan() (begun bool) {
	if !n.changed && !n.resuming || n.awaiting != nil || len(n.members) == 0 {
		return false
	}
	for _, m := range n.members {
		m.wanted = false
	}
	needed := n.needed()
	due := len(needed) > 0 && n.collect()
	n.changed = false
	for _, r := range needed {
		r.members = slices.DeleteFunc(slices.Clone(n.members), func(m *member) bool { return !r.concerns(m) })
		busy := slices.ContainsFunc(n.rounds, r.overlaps) || slices.ContainsFunc(r.members, func(m *member) bool { return m.round != nil })
		if busy || !due {
			n.changed = true
			for _, m := range r.members {
				m.wanted = due || !m.hasTables && hasActors(m.host)
			}
			continue
		}
		n.issued++
		r.version, n.rounds, begun = n.issued, append(n.rounds, r), true
		for _, m := range r.members {
			m.round = r
		}
	}
	n.collected = n.collected && n.changed
	return begun
}

// needed returns a round for each group of apps whose types differ from the tables. Apps that share
// a changed type are one group.
func (n *namespace) needed() []*round {
	want := tablesOf(n.members)
	apps := make(map[string][]string) // of each changed type
	for actorType := range want.since(n.tables) {
		apps[actorType] = nil
		for _, host := range n.tables[actorType].GetLoadMap() {
			apps[actorType] = append(apps[actorType], host.GetId())
		}
	}
	for _, m := range n.members {
		for _, actorType := range m.host.GetEntities() {
			if ids, changed := apps[actorType]; changed {
				apps[actorType] = append(ids, m.host.GetId())
			}
		}
	}
	var all []*round
	if n.resuming {
		all = append(all, &round{everyone: true, types: make(map[string]bool), apps: make(map[string]bool)})
	}
	for _, actorType := range slices.Sorted(maps.Keys(apps)) {
		r := &round{types: map[string]bool{actorType: true}, apps: make(map[string]bool)}
		for _, id := range apps[actorType] {
			r.apps[id] = true
		}
		all = append(slices.DeleteFunc(all, r.absorb), r)
	}
	return all
}

// catchUp takes a member to the valid tables, unless a change concerns it. It reports whether other
// rounds may go on now, because they have waited for the member or it has lost its stream.
func (n *namespace) catchUp(m *member) bool {
	if m.round == nil && n.mayCatchUp(m) {
		if n.version == 0 {
			n.issued++
			n.adopt(newUpdates(nil, n.issued, n.replication))
		}
		r := &round{version: n.version, members: []*member{m}, updates: n.updates}
		if m.sent == n.updates {
			r.phase = update // it has acknowledged their preview
		}
		m.round, m.base = r, n.version
	}
	r := m.round
	if r == nil || r.changes() {
		return false
	}
	if ended := n.advance(r); ended && len(r.members) > 0 {
		return m.wanted || n.catchUp(m)
	}
	return len(r.members) == 0
}

func (n *namespace) mayCatchUp(m *member) bool {
	_, connected := n.streams[m]
	current := m.hasTables && m.base == n.version
	if !connected || current || m.wanted || n.resuming || n.awaiting != nil {
		return false
	}
	return !slices.ContainsFunc(n.rounds, func(r *round) bool { return r.concerns(m) })
}

// adopt replaces the valid tables.
func (n *namespace) adopt(u *updates) { n.version, n.tables, n.updates = u.version, u.tables, u }

// collect reports whether the window for collecting changes is over.
func (n *namespace) collect() bool {
	if n.coalesceWindow == 0 || n.collected {
		return true
	}
	if n.window == nil {
		n.window = time.AfterFunc(n.coalesceWindow, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			if n.window == nil {
				return // the namespace was closed
			}
			n.window, n.collected = nil, true
			n.proceed()
		})
	}
	return false
}

// close removes a namespace that has no members.
func (n *namespace) close() {
	for _, r := range n.rounds {
		r.stopTimer()
	}
	if n.window != nil {
		n.window.Stop()
	}
	n.rounds, n.window = nil, nil
	for _, q := range n.inquiries {
		q.timer.Stop()
	}
	clear(n.inquiries)
	for m := range n.absent {
		n.endLease(m)
	}
	if n.namespaces[n.name] == n {
		delete(n.namespaces, n.name)
		n.metrics.count(n.name, 0, 0)
		time.AfterFunc(keepEmptyMetrics, n.forgetMetrics)
	}
}

// keepEmptyMetrics is how long the gauges of a namespace without members show 0, so that an alert can see it.
const keepEmptyMetrics = 15 * time.Minute

// forgetMetrics removes the gauges of a closed namespace, unless sidecars have opened it again.
func (n *namespace) forgetMetrics() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.namespaces[n.name] == nil {
		n.metrics.forget(n.name)
	}
}

// count updates the metrics.
func (n *namespace) count() {
	withActors := 0
	for _, m := range n.members {
		if hasActors(m.host) {
			withActors++
		}
	}
	n.metrics.count(n.name, len(n.members), withActors)
}
