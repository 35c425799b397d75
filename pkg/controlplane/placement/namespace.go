package placement

import (
	"maps"
	"slices"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/placementapi"
)

// namespace holds the sidecars of one namespace, which share the same tables. The
// directory's mutex guards all fields.
type namespace struct {
	*directory

	name    string
	members []*member // those that have sent a report, oldest first
	// absent has the members that have lost their stream, and may serve until their lease ends.
	absent map[*member]struct{}
	// inquiries has the running ones, by app id.
	inquiries map[string]*inquiry
	// version is that of the tables. It is 0 before the first round and only grows.
	version uint64
	tables  tables
	// changed is set when the tables may differ from the reports of the members.
	changed bool
	round   *round // nil between rounds

	window    *time.Timer // runs while changes are collected
	collected bool        // the window has ended
}

// round takes its members through the phases. A round after a change has all members
// and creates new tables. New members without actors get their own round with the
// existing tables.
type round struct {
	version uint64
	phase   phase
	members []*member // without those that have left
	waiting map[*member]struct{}
	timer   *time.Timer
	// sameTables is set for new members that get the existing tables.
	sameTables bool
	// updates has the orders of the phase update, once that has begun.
	updates *updates
}

// phase is a step of a round. It begins when all members have acknowledged the previous one.
type phase int

const (
	idle    phase = iota
	lockNew       // lock new members first: if one never answers, it delays nobody else
	lock          // lock the other members
	update
	unlock
)

// phases are the names in the protocol.
var phases = [...]struct {
	order string
	ack   placementv1.HostOperation
}{
	lockNew: {placementapi.Lock, placementv1.HostOperation_LOCK},
	lock:    {placementapi.Lock, placementv1.HostOperation_LOCK},
	update:  {placementapi.Update, placementv1.HostOperation_UPDATE},
	unlock:  {placementapi.Unlock, placementv1.HostOperation_UNLOCK},
}

func (r *round) remove(m *member) {
	r.members = slices.DeleteFunc(r.members, func(o *member) bool { return o == m })
	delete(r.waiting, m)
}

// proceed continues the current round or begins the next one. Call it after every change.
func (n *namespace) proceed() {
	for {
		switch r := n.round; {
		case r == nil:
			if n.round = n.next(); n.round == nil {
				return
			}
		case len(r.waiting) > 0, r.phase == update && !n.mayUnlock():
			return
		case r.phase == unlock:
			n.finish()
		default:
			n.enter(r.phase + 1)
		}
	}
}

// next returns the round that is needed now, or nil.
func (n *namespace) next() *round {
	if len(n.members) == 0 {
		if len(n.absent) == 0 {
			n.close()
		}
		return nil
	}
	if n.awaiting != nil {
		return nil
	}
	if n.changed && n.version > 0 && len(tablesOf(n.members).since(n.tables)) == 0 {
		n.changed = false // a member left and came back
	}
	if n.changed && n.collect() {
		n.changed = false
		return &round{version: n.version + 1, members: slices.Clone(n.members)}
	}
	var newcomers []*member
	for _, m := range n.members {
		// A new member with actors waits for the end of the window.
		if !m.hasTables && !(n.changed && hasActors(m.host)) {
			newcomers = append(newcomers, m)
		}
	}
	if n.version == 0 || len(newcomers) == 0 {
		return nil
	}
	return &round{version: n.version, members: newcomers, sameTables: true}
}

// collect reports whether the window for collecting changes is over.
func (n *namespace) collect() bool {
	if n.coalesceWindow == 0 || n.collected {
		n.collected = false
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

// enter starts a phase for all members of the round.
func (n *namespace) enter(p phase) {
	r := n.round
	if p == update {
		previous := n.tables
		if r.version != n.version {
			// Only the members of this round are locked. Members that came later wait
			// for the next round.
			n.version, n.tables = r.version, tablesOf(r.members)
		}
		r.updates = newUpdates(previous, n.tables, n.version, n.replication)
	}
	r.phase, r.waiting = p, make(map[*member]struct{})
	order := &placementv1.PlacementOrder{Operation: phases[p].order, Version: r.version}
	for _, m := range slices.Clone(r.members) {
		// Clients that do not name the order they acknowledge expect all locks at once.
		first := !m.hasTables && !m.noAcks
		switch {
		case p == update:
			n.update(m)
		case m.hello != nil:
			if p == unlock {
				n.send(m, order, false)
			}
		case p == unlock || first == (p == lockNew):
			n.send(m, order, true)
		}
	}
	n.limitPhase()
	n.log.Debug("a phase has begun", "namespace", n.name, "phase", phases[p].order, "version", r.version, "sidecars", len(r.members))
}

// update sends a member the tables of the round.
func (n *namespace) update(m *member) {
	m.serves = m.serves || m.hello != nil && hasActors(m.host)
	n.send(m, n.round.updates.order(m), true)
}

// send queues an order. With wait, the phase lasts until the member has acknowledged it.
func (n *namespace) send(m *member, order *placementv1.PlacementOrder, wait bool) {
	select {
	case m.orders <- order:
		// Old sidecars do not acknowledge tables that have not changed.
		if wait && (!m.noAcks || !n.round.sameTables) {
			n.round.waiting[m] = struct{}{}
		}
	default:
		n.end(m, status.Error(codes.DeadlineExceeded, "the sidecar does not read its messages"))
	}
}

// limitPhase starts the time limit for the acknowledgements of the current phase.
func (n *namespace) limitPhase() {
	r, p := n.round, n.round.phase
	if r.timer != nil {
		r.timer.Stop()
	}
	r.timer = time.AfterFunc(n.timeout, func() { n.expire(r, p) })
}

// acknowledge marks a member as done with the phase. Late acknowledgements are ignored.
func (n *namespace) acknowledge(m *member, op placementv1.HostOperation, version uint64) {
	if r := n.round; r != nil && r.version == version && phases[r.phase].ack == op {
		m.acknowledged = version
		n.acknowledged(m)
	}
}

// acknowledged marks a member as done with the current phase, if there is one.
func (n *namespace) acknowledged(m *member) {
	if n.round != nil {
		delete(n.round.waiting, m)
		n.proceed()
	}
}

// expire disconnects the members that have not acknowledged the phase in time.
func (n *namespace) expire(r *round, p phase) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.round != r || r.phase != p {
		return
	}
	for m := range maps.Clone(r.waiting) {
		n.log.Warn("disconnecting a sidecar that did not acknowledge in time", "namespace", n.name, "app", m.host.GetId(), "host", m.host.GetName(), "phase", phases[p].order, "version", r.version)
		n.end(m, status.Errorf(codes.DeadlineExceeded, "dissemination timeout after %v for version %d", n.timeout, r.version))
	}
	n.proceed()
}

func (n *namespace) finish() {
	n.round.timer.Stop()
	for _, m := range n.round.members {
		m.hasTables = true
	}
	n.round = nil
}

// close removes a namespace that has no members.
func (n *namespace) close() {
	if n.round != nil && n.round.timer != nil {
		n.round.timer.Stop()
	}
	if n.window != nil {
		n.window.Stop()
	}
	n.round, n.window = nil, nil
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
