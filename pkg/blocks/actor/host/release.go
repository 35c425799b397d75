package host

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// releaseWait is how long the next host of an actor waits for the release of its owner key.
const releaseWait = 250 * time.Millisecond

// endState ends the state of an activation whose deactivation is over. It may release the lock for releaseWait.
//
// A host that claims an owner key before its release lists this replica there, which would cost a healthy app a reset. So the
// key of an actor that leaves is released before the handover, and that of any other in the background.
func (h *Host) endState(m *mailbox, isConfirmed bool) {
	s := m.state
	m.state, m.discarded = nil, nil
	leaves := m.ending.why == Moved || m.ending.why == Stopped
	switch {
	case s == nil:
	case !isConfirmed:
		s.Abandon()
	case leaves && time.Now().After(h.storePausedUntil):
		h.releaseNow(s)
	case len(h.cleanup.released) < h.o.MaxActive: // or else the key stays, as after a failed deletion
		h.cleanup.released = append(h.cleanup.released, s)
	}
}

// releaseNow releases an owner key, and waits for that without the lock. After releaseWait, it goes on in the background.
func (h *Host) releaseNow(s *fenced.State) {
	done := make(chan struct{})
	h.working.Go(func() {
		defer close(done)
		h.releaseState(s)
	})
	h.mu.Unlock()
	select {
	case <-done:
	case <-time.After(releaseWait):
	}
	h.mu.Lock()
	if !goroutine.IsClosed(done) { // a store that hangs must not delay each of thousands of deactivations
		h.storePausedUntil = time.Now().Add(storePause)
	}
}

// releaseNext releases an owner key from the queue, if there is one. It releases the lock meanwhile.
func (h *Host) releaseNext() bool {
	c := &h.cleanup
	if len(c.released) == 0 {
		c.released = nil
		return false
	}
	if c.releasing == maxReleasing {
		return false
	}
	s := c.released[0]
	c.released[0], c.released = nil, c.released[1:]
	c.releasing++
	h.mu.Unlock()
	h.releaseState(s)
	h.mu.Lock()
	c.releasing--
	return true
}

func (h *Host) releaseState(s *fenced.State) {
	ctx, cancel := context.WithTimeout(h.background, deactivateTimeout)
	defer cancel()
	if err := s.Release(ctx); err != nil {
		h.o.Log.Debug("the owner key of an actor stays until its next activation", "error", err)
	}
}

// closeState tells the store that the last activation has ended.
func (h *Host) closeState() {
	ctx, cancel := context.WithTimeout(h.background, checkTimeout)
	defer cancel()
	if err := h.o.State.Close(ctx); err != nil {
		h.o.Log.Debug("the marker of this replica stays in the actor store", "error", err)
	}
}
