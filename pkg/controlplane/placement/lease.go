package placement

import (
	"fmt"
	"maps"
	"slices"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
)

// terms returns the terms of leases. A lease ends a fifth of hostTimeout before placement
// counts on its end.
func (d *directory) terms() placementapi.Terms {
	return placementapi.Terms{Lease: d.hostTimeout * 4 / 5, Resumable: d.resumable}
}

// confirmationLasts is how long a replica acts as the leader after a majority has confirmed it.
// A lease that it grants in this time ends before its successor has waited for hostTimeout.
func (d *directory) confirmationLasts() time.Duration { return d.hostTimeout * 3 / 20 }

// surelyLeads reports whether this replica may renew leases and unlock tables.
func (d *directory) surelyLeads() bool {
	return !d.replicated || time.Since(d.confirmed) < d.confirmationLasts()
}

// confirm records that no other replica had been elected at a time.
func (d *directory) confirm(at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	doubted := !d.surelyLeads()
	d.confirmed = at
	if doubted {
		for m := range d.streams {
			d.renew(m)
		}
		d.proceedAll()
	}
}

func (d *directory) proceedAll() {
	for _, n := range maps.Clone(d.namespaces) {
		n.proceed()
	}
}

// awaitHosts delays all rounds until this replica has led for hostTimeout. By then every host
// of an earlier leader has reconnected or has lost its lease.
func (d *directory) awaitHosts() {
	left := d.hostTimeout - time.Since(d.since)
	if d.awaiting != nil || left <= 0 {
		return
	}
	d.log.Info(fmt.Sprintf("waiting %v for sidecars to reconnect", left.Round(100*time.Millisecond)))
	since := d.since
	d.awaiting = time.AfterFunc(left, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.since.Equal(since) {
			d.awaiting = nil
			d.proceedAll()
		}
	})
}

// renew responds to the last heartbeat of a member, if it has no response yet.
func (d *directory) renew(m *member) {
	if m.heartbeat == nil || !d.surelyLeads() {
		return
	}
	if sent := m.offer(&placementv1.PlacementOrder{Operation: placementapi.Renew, Version: *m.heartbeat}); sent {
		m.heartbeat = nil
	}
}

// mayUnlock reports whether no sidecar outside the round can serve an actor that the round moves.
func (n *namespace) mayUnlock(r *round) bool {
	if !r.changes() || r.validAs != 0 {
		return n.surelyLeads()
	}
	for m := range n.absent {
		// One that was lost after its acknowledgement delays only the next round. Otherwise a
		// series of losses would keep this one from ending.
		if r.concerns(m) && m.acknowledged != r.version {
			return false
		}
	}
	return n.awaiting == nil && n.surelyLeads()
}

// beginLease handles the first report of a sidecar of ours, before it becomes a member.
func (n *namespace) beginLease(m *member) {
	m.heard, m.serves = time.Now(), m.hello.Hosting
	m.silence = time.AfterFunc(n.hostTimeout, func() { n.checkLease(m) })
	if m.hello.Returning && !n.oneMachine {
		n.awaitHosts() // this was no first start after all
	}

	// Only one process can have an address, so m takes over its earlier streams.
	known := false
	for _, old := range slices.AppendSeq(slices.Clone(n.members), maps.Keys(n.absent)) {
		if name := m.host.GetName(); old.hello != nil && name != "" && old.host.GetName() == name && old.host.GetId() == m.host.GetId() {
			m.serves, known = m.serves || old.serves, true
			n.end(old, status.Errorf(codes.Aborted, "another stream has reported the address %s", name))
			n.endLease(old)
		}
	}
	n.resuming = n.resuming || m.hello.Hosting && !known

	// Heartbeats keep the old tables of m alive, so no new ones may be unlocked without it.
	i := slices.IndexFunc(n.rounds, func(r *round) bool { return r.concerns(m) && r.validAs == 0 })
	if !m.serves || i < 0 {
		return
	}
	r := n.rounds[i]
	m.round, r.members = r, append(r.members, m)
	if r.phase == update {
		idle := len(r.waiting) == 0
		if n.update(m); idle {
			n.limitPhase(r)
		}
	}
}

// checkLease ends the lease of a member that has been silent for hostTimeout.
func (n *namespace) checkLease(m *member) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if m.silence == nil {
		return
	}
	if left := n.hostTimeout - time.Since(m.heard); left > 0 {
		m.silence.Reset(left)
		return
	}
	n.log.Warn("giving up a sidecar that has sent no heartbeat", "namespace", n.name, "app", m.host.GetId(), "host", m.host.GetName())
	n.end(m, status.Errorf(codes.DeadlineExceeded, "no heartbeat for %v", n.hostTimeout))
	n.endLease(m)
	n.proceed()
}

// endLease forgets a member that has no stream and serves no more. The caller must then call proceed.
func (n *namespace) endLease(m *member) {
	delete(n.absent, m)
	if m.silence != nil {
		m.silence.Stop()
		m.silence = nil
	}
}
