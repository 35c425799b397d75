package host

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// idleList has the idle actors of a type. They share a timeout, so the first one is the next to be deactivated.
type idleList struct{ first, last *mailbox }

func (l *idleList) add(m *mailbox, now time.Time) {
	m.idleSince, m.prev = now, l.last
	if l.last == nil {
		l.first = m
	} else {
		l.last.next = m
	}
	l.last = m
}

// remove does nothing if the actor is not idle.
func (l *idleList) remove(m *mailbox) {
	if m.prev == nil && l.first != m {
		return
	}
	if m.prev == nil {
		l.first = m.next
	} else {
		m.prev.next = m.next
	}
	if m.next == nil {
		l.last = m.prev
	} else {
		m.next.prev = m.prev
	}
	m.idleSince, m.prev, m.next = time.Time{}, nil, nil
}

func (m *mailbox) due() time.Time { return m.idleSince.Add(m.of.settings.IdleTimeout) }

// rest makes an actor idle.
func (h *Host) rest(m *mailbox) {
	m.of.idle.add(m, h.o.Clock.Now())
	if next := h.cleanup.nextSweep; next.IsZero() || m.due().Before(next) {
		h.cleanup.nextSweep = m.due()
		h.wakeSweeper()
	}
}

// longestIdle returns the idle actor that is due first, or nil.
func (h *Host) longestIdle() *mailbox {
	var first *mailbox
	for _, t := range h.types {
		if m := t.idle.first; m != nil && (first == nil || m.due().Before(first.due())) {
			first = m
		}
	}
	return first
}

func (h *Host) wakeSweeper() {
	goroutine.Wake(h.wake)
}

// sweep starts a worker whenever an idle actor is due. A worker that ends wakes it.
func (h *Host) sweep() {
	for h.background.Err() == nil {
		var next time.Time
		h.mu.Lock()
		if m := h.longestIdle(); m != nil {
			if next = m.due(); !next.After(h.o.Clock.Now()) {
				h.startWorker()
				next = time.Time{}
			}
		}
		h.cleanup.nextSweep = next
		h.mu.Unlock()
		h.sleepUntil(next)
	}
}

// sleepUntil returns at a time, unless that is zero, or when the sweeper is woken.
func (h *Host) sleepUntil(due time.Time) {
	var ring <-chan time.Time
	if !due.IsZero() {
		now := h.o.Clock.Now()
		timer := h.o.Clock.NewTimer(due.Sub(now))
		defer timer.Stop()
		if h.o.Clock.Since(now) >= min(due.Sub(now), time.Second) { // the clock has jumped, and the timer may be late
			return
		}
		ring = timer.C()
	}
	select {
	case <-ring:
	case <-h.wake:
	case <-h.background.Done():
	}
}
