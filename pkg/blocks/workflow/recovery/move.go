package recovery

import "time"

// Move is a handover in progress of workflow instances that leave this sidecar, as after a change of placement. The
// sidecar's crash-recovery reminder is kept during a Move, so those instances are resumed even if the sidecar dies
// before it has told their new owners.
type Move struct {
	c *Controller
	// handOver has the IDs of the instances whose next owners must be told of unfinished work.
	handOver []string
	release  func()
}

// BeginMove gives up this sidecar's responsibility for recovering the instances that leave it, which are those for
// which gone is true. inMemory has the guards of those that are loaded. BeginMove closes these guards first, so that a
// commit in progress cannot register an instance for recovery here again.
//
// The caller must call Finish. If handOver is true, Finish asks the new owners to resume the unfinished work.
func (c *Controller) BeginMove(gone func(id string) bool, inMemory []*Guard, handOver bool) *Move {
	for _, g := range inMemory {
		g.Close()
	}
	m := &Move{c: c, release: c.hold()}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.reminder.confirmed.IsZero() && !c.ownsShared(c.reminder.current.actor) {
		// Placement has also moved the actor to which this sidecar's crash-recovery reminder belongs. If the reminder
		// fires at the actor's new host, that host deletes it. So mark the reminder for replacement, even if the actor
		// returns.
		c.reminder.confirmed = time.Time{}
	}
	for id, p := range c.protected {
		if gone(id) {
			delete(c.protected, id)
			// The new owner must be told only of instances that rely on this sidecar's shared recovery reminder. An
			// instance's own reminder follows the instance, and makes the new owner resume the work when it fires.
			if handOver && p.name == "" {
				m.handOver = append(m.handOver, id)
			}
		}
	}
	return m
}

// Finish calls drain, which waits for the running commits of the departing instances. Only then does Finish ask the
// next owners to take over, so that they read those commits.
func (m *Move) Finish(drain func()) {
	drain()
	for _, id := range m.handOver {
		m.c.add(task{kind: reconcile, id: id}, 0)
	}
	m.release()
}
