package placement

import (
	"maps"
	"slices"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
)

// callersTimeout is how long a host that leaves waits until the sidecars of other apps know that.
const callersTimeout = time.Second

// round takes its members through the phases. It changes the tables of some types, or it gives
// one member the tables of another round. A member is in one round at a time.
type round struct {
	version uint64
	phase   phase
	members []*member // without those that have left
	waiting map[*member]struct{}
	timer   *time.Timer
	// updates has the tables. A round that changes them makes them in the phase update.
	updates *updates

	// types are those that the round changes, and apps those that host them before or after it.
	types, apps map[string]bool
	// everyone says that the round concerns all apps.
	everyone bool
	// validAs is the version under which the change has become valid, or 0.
	validAs uint64

	// preview says that the round only announces a change that is not valid yet, so that its member
	// holds the calls of the actors that move. It ends without an unlock.
	preview bool
}

// phase is a step of a round. It begins when all members have acknowledged the previous one.
type phase int

const (
	idle    phase = iota
	lockNew       // lock new members first: if one never responds, it delays nobody else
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

func (r *round) changes() bool { return r.types != nil }

func (r *round) concerns(m *member) bool { return r.everyone || r.apps[m.host.GetId()] }

// overlaps reports whether two changes have an app or a type in common.
func (r *round) overlaps(other *round) bool {
	return r.everyone || other.everyone || intersect(r.apps, other.apps) || intersect(r.types, other.types)
}

func intersect(a, b map[string]bool) bool {
	for key := range a {
		if b[key] {
			return true
		}
	}
	return false
}

// absorb adds a change that overlaps with this one, and reports whether it did.
func (r *round) absorb(other *round) bool {
	if !r.overlaps(other) {
		return false
	}
	r.everyone = r.everyone || other.everyone
	maps.Copy(r.types, other.types)
	maps.Copy(r.apps, other.apps)
	return true
}

func (r *round) remove(m *member) {
	r.members = slices.DeleteFunc(r.members, func(o *member) bool { return o == m })
	delete(r.waiting, m)
	if len(r.members) == 0 && !r.changes() {
		r.stopTimer()
	}
}

func (r *round) stopTimer() {
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
}

// advance takes a round as far as it can go. It reports whether the round has ended or changed the tables.
func (n *namespace) advance(r *round) (notable bool) {
	for len(r.waiting) == 0 {
		switch {
		case r.phase == unlock, r.phase == update && r.preview:
			n.finish(r)
			return true
		case r.phase == update && !n.mayUnlock(r):
			return notable
		case r.phase == update && r.changes() && r.validAs == 0:
			n.commit(r)
			notable = true
		default:
			n.enter(r, r.phase+1)
		}
	}
	return notable
}

// enter starts a phase for all members of the round.
func (n *namespace) enter(r *round, p phase) {
	if p == update && r.changes() {
		// Only the members of this round are locked. Hosts that came later wait for the next round.
		hosts := slices.DeleteFunc(slices.Clone(n.members), func(m *member) bool {
			return m.round != r && slices.ContainsFunc(m.host.GetEntities(), func(t string) bool { return r.types[t] })
		})
		r.updates = newUpdates(n.tables.with(r.types, tablesOf(hosts)), r.version, n.replication)
		n.preview(r)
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
	n.limitPhase(r)
	if r.changes() {
		n.log.Debug("a phase has begun", "namespace", n.name, "phase", phases[p].order, "version", r.version, "sidecars", len(r.members))
	}
}

// preview announces the tables of a round to the idle sidecars of other apps. Dapr's are left out,
// because they would hold all calls. A sidecar gets one preview at a time: it keeps each until an unlock.
func (n *namespace) preview(r *round) {
	for _, m := range slices.Clone(n.members) {
		current := m.hasTables && m.sent == n.updates && m.base == n.version
		if m.hello != nil && m.round == nil && current && !m.wanted {
			m.round = &round{version: r.version, members: []*member{m}, updates: r.updates, preview: true}
			n.enter(m.round, update)
		}
	}
}

// commit makes the change of a round valid.
func (n *namespace) commit(r *round) {
	left := slices.ContainsFunc(r.members, func(m *member) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(r.types)), func(t string) bool {
			return n.tables.lists(t, m) && !r.updates.tables.lists(t, m)
		})
	})
	if r.version == n.issued {
		n.adopt(r.updates)
		for _, m := range r.members {
			m.base = n.version
		}
	} else { // the tables of other types may have changed meanwhile
		n.issued++
		n.adopt(newUpdates(n.tables.with(r.types, r.updates.tables), n.issued, n.replication))
	}
	r.validAs, n.resuming = n.version, n.resuming && !r.everyone
	n.changed = true // reports that came during the round were compared with the old tables
	if !left {
		return
	}
	// A host that leaves closes its port after the unlock.
	for _, m := range n.members {
		if m.round != r && m.hasTables && m.acknowledged < r.validAs {
			r.waiting[m] = struct{}{}
		}
	}
	n.after(r, callersTimeout, func() { clear(r.waiting) })
}

// update sends a member the tables of its round.
func (n *namespace) update(m *member) {
	m.serves = m.serves || m.hello != nil && hasActors(m.host)
	order := m.round.updates.order(m)
	m.sent = m.round.updates
	n.send(m, order, true)
}

// send queues an order. With wait, the phase lasts until the member has acknowledged it.
func (n *namespace) send(m *member, order *placementv1.PlacementOrder, wait bool) {
	select {
	case m.orders <- order:
		// Old sidecars do not acknowledge tables that have not changed.
		if wait && (!m.noAcks || m.hasTables || m.round.changes()) {
			m.round.waiting[m] = struct{}{}
		}
	default:
		n.end(m, status.Error(codes.DeadlineExceeded, "the sidecar does not read its messages"))
	}
}

// limitPhase starts the time limit for the acknowledgements of the current phase. Then it disconnects
// the members that have sent none.
func (n *namespace) limitPhase(r *round) {
	n.after(r, n.timeout, func() {
		for m := range maps.Clone(r.waiting) {
			n.log.Warn("disconnecting a sidecar that did not acknowledge in time", "namespace", n.name, "app", m.host.GetId(), "host", m.host.GetName(), "phase", phases[r.phase].order, "version", r.version)
			n.end(m, status.Errorf(codes.DeadlineExceeded, "dissemination timeout after %v for version %d", n.timeout, r.version))
		}
	})
}

// after replaces the timer of a round. There is none if the round waits for nobody.
func (n *namespace) after(r *round, d time.Duration, expire func()) {
	if r.stopTimer(); len(r.waiting) == 0 {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if r.timer == timer {
			expire()
			n.proceed()
		}
	})
	r.timer = timer
}

// acknowledge marks a member as done with the phase. Late acknowledgements are ignored.
func (n *namespace) acknowledge(m *member, op placementv1.HostOperation, version uint64) {
	if r := m.round; r != nil && r.version == version && phases[r.phase].ack == op {
		n.acknowledged(m)
	}
}

// acknowledged marks a member as done with the current phase, if there is one. Its cost grows with
// the namespace only if a change can go on.
func (n *namespace) acknowledged(m *member) {
	r := m.round
	if r == nil {
		return
	}
	delete(r.waiting, m)
	if r.phase == update {
		m.acknowledged = r.version
	}
	unblocked := n.catchUp(m)
	for _, change := range n.rounds {
		if change.phase == update && change.validAs != 0 && m.acknowledged >= change.validAs {
			delete(change.waiting, m)
			unblocked = unblocked || len(change.waiting) == 0
		}
	}
	if unblocked || r.changes() && len(r.waiting) == 0 {
		n.proceed()
	}
}

func (n *namespace) finish(r *round) {
	r.stopTimer()
	for _, m := range r.members {
		m.hasTables, m.round = true, nil
	}
	if r.changes() {
		n.rounds = slices.DeleteFunc(n.rounds, func(other *round) bool { return other == r })
	}
}
