package recovery

import "time"

// Move is a departure of instances from this sidecar that is in progress. It keeps the sidecar's recovery reminder
// alive, so the work of those instances is recovered even if the sidecar dies halfway.
type Move struct {
	c *Controller
	// handOver has the IDs of the instances whose next owners must be told of unfinished work.
	handOver []string
	release  func()
}

// BeginMove ends the protection of the instances for which gone is true. inMemory has their guards, which BeginMove closes
// first, so that a running commit cannot protect an instance again. Without handOver, the next owners are told nothing.
func (c *Controller) BeginMove(gone func(id string) bool, inMemory []*Guard, handOver bool) *Move {
	for _, g := range inMemory {
		g.Close()
	}
	m := &Move{c: c, release: c.hold()}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.reminder.confirmed.IsZero() && !c.ownsShared(c.reminder.current.actor) {
		// The actor that has the sidecar's reminder has moved too. Its next host may delete the reminder, so the reminder
		// must be replaced even if the actor returns.
		c.reminder.confirmed = time.Time{}
	}
	for id, p := range c.protected {
		if gone(id) {
			delete(c.protected, id)
			// An instance with its own reminder needs no handover, because that reminder fires at the next owner.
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
