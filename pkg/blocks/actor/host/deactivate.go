package host

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// maxWorkers is how many actors are deactivated at the same time. At most maxReleasing of the workers delete
	// owner keys, so that a store that is down delays no deactivation.
	maxWorkers, maxReleasing = 32, 8
	// maxRushing replaces maxWorkers while the deactivations have a deadline; see rush.
	maxRushing = 256
	// deactivateTimeout limits the wait for the app's response to a deactivation, and the deletion of an owner key.
	deactivateTimeout = 30 * time.Second
	// lostTimeout is how long Lost waits for the deactivations.
	lostTimeout = 2 * time.Second
	// stallTimeout is how long Moved and the successors of a handover wait while no deactivation ends. It is below the 8
	// seconds after which placement drops a host.
	stallTimeout = 4 * time.Second
)

// Reason says why an actor is deactivated.
type Reason string

// The reasons for a deactivation.
const (
	Idle      Reason = "idle"
	Moved     Reason = "moved"     // placement has given it to another host
	Lost      Reason = "lost"      // the sidecar has lost placement, or the store has refused the activation
	Requested Reason = "requested" // by Host.Deactivate
	Stopped   Reason = "stopped"   // its type was unregistered, or an earlier deactivation is repeated
	Stale     Reason = "stale"     // the app may or may not have an instance that has missed writes
)

// ending is a deactivation. It begins when the running turns have ended.
type ending struct {
	in   *mailbox
	why  Reason
	done chan struct{}
	cut  *time.Timer // cancels the running turns; may be nil
	// drained says that the running turns were cancelled.
	drained bool
	// disowned says that another host may have the actor already.
	disowned bool
	// abandoned is closed when no other host has to wait for the deactivation, although it has not ended.
	abandoned chan struct{}
	// successors are the hosts that may get the actor, if no round of placement waits for the deactivation.
	successors []*successor
	// due is when the last running turn ended, so that the deactivation could begin.
	due time.Time
	// urgent says that a call waits for the deactivation, and begun that a worker has taken it.
	urgent, begun bool
}

func (e *ending) ended() bool { return goroutine.IsClosed(e.done) }

// mayHaveSuccessor reports whether another host may have activated the actor. It reads the clock, so it is right at
// once after a pause of the process.
func (e *ending) mayHaveSuccessor() bool {
	return e.disowned || slices.ContainsFunc(e.successors, func(s *successor) bool { return !s.hasLease() })
}

// cleanupQueue has the deactivations and the deletions of owner keys that run in the background.
type cleanupQueue struct {
	due       []*ending       // some may have begun ahead of the queue
	released  []*fenced.State // whose owner keys must be deleted
	workers   int
	releasing int
	rushing   int       // the calls of rush that have not ended
	lastMoved time.Time // the end of the last deactivation that was not for being idle
	nextSweep time.Time // zero if the sweeper waits until it is woken
	closed    bool
}

// Moved drains and deactivates the actors for which moved is true. Their waiting calls go to the next host. It does
// not wait for the turns and deactivations that the next host has agreed to wait for. When ctx ends or the deactivations stall,
// it cancels the turns that still run, and the deactivations go on in the background. It is the callback of the same
// name for placement.
func (h *Host) Moved(ctx context.Context, moved func(actorType, id string) bool) {
	h.mu.Lock()
	all := make([]*mailbox, 0, h.mailboxes)
	for _, t := range h.types {
		for _, m := range t.mailboxes {
			all = append(all, m)
		}
	}
	h.mu.Unlock()
	var endings []*ending
	patience := stallTimeout
	for _, m := range all {
		if !moved(m.of.name, m.id) { // without the lock, because it takes long for many actors
			continue
		}
		h.mu.Lock()
		if m.of.mailboxes[m.id] == m {
			if e := h.evict(m, Moved, m.of.settings.DrainTimeout); e != nil {
				endings = append(endings, e)
			}
			if s := m.of.settings; len(m.running) > 0 {
				patience = max(patience, min(s.DrainTimeout+stallTimeout, s.RoundTimeout))
			}
		}
		h.mu.Unlock()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		// A deactivation may call an actor that moves too. That call waits for the end of the round.
		for wait := patience; wait > 0 && backoff.Sleep(ctx, wait); {
			h.mu.Lock()
			wait = stallTimeout - time.Since(h.cleanup.lastMoved)
			h.mu.Unlock()
		}
		cancel()
	}()
	h.release(ctx, moved)
	left := h.handOver(ctx, endings)
	if !errors.Is(context.Cause(ctx), placementclient.ErrShutDown) { // then the round never ends, and no actor moves in it
		h.await(ctx, left)
	}
}

// Lost cancels all turns and deactivates all actors. After two seconds, the deactivations go on in the background. If
// placement has shut down as planned, running turns are drained instead. It is the callback of the same name for placement.
func (h *Host) Lost(error) {
	planned := errors.Is(h.o.Placement.Serving(), placementclient.ErrShutDown)
	var endings, draining []*ending
	h.mu.Lock()
	for _, t := range h.types {
		for _, m := range t.mailboxes {
			if planned && m.active && len(m.running) > 0 {
				draining = append(draining, h.evict(m, Lost, t.settings.DrainTimeout))
			} else if e := h.evict(m, Lost, 0); e != nil {
				h.disown(e)
				endings = append(endings, e)
			}
		}
	}
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(h.background, lostTimeout)
	defer cancel()
	var handing sync.WaitGroup
	defer handing.Wait()
	handing.Go(func() { h.handToAll(ctx, draining) })
	h.release(ctx, func(string, string) bool { return true })
	h.await(ctx, endings)
}

// Deactivate drains and deactivates an actor, and reports whether it was active on this sidecar. Calls that wait
// activate it again. It fails only if ctx ends, and then the deactivation goes on.
func (h *Host) Deactivate(ctx context.Context, a Actor) (wasActive bool, err error) {
	h.mu.Lock()
	m := h.find(a)
	if m == nil || !m.active {
		h.mu.Unlock()
		return false, nil
	}
	e := h.end(m, Requested)
	h.cutAfter(e, m.of.settings.DrainTimeout)
	h.hurry(e)
	h.mu.Unlock()
	select {
	case <-e.done:
		return true, nil
	case <-ctx.Done():
		return true, ctx.Err()
	}
}

// Restarted ends the activations that have been idle since a time at which the app did not run, of the types for
// which of is true. The app probably does not have them, so it is not told, and their owner keys stay.
func (h *Host) Restarted(down time.Time, of func(actorType string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.naming = namingUnknown // the app may have other code
	for name, t := range h.types {
		for m := t.idle.first; m != nil && of(name) && !m.idleSince.After(down); m = t.idle.first {
			m.known, m.remembered = false, false
			h.end(m, Stopped)
		}
	}
}

// AppEnded is Restarted for an app whose process is known to have ended. It ends all activations of the types for which of is
// true, and no actor is reset for a deactivation that this process has missed.
func (h *Host) AppEnded(of func(actorType string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.naming = namingUnknown // the app may have other code
	h.o.State.AppEnded()
	for name, t := range h.types {
		if !of(name) {
			continue
		}
		for _, m := range t.mailboxes {
			m.known, m.remembered = false, false
			h.end(m, Stopped)
		}
	}
}

// evict deactivates an actor that this sidecar may host no more. It returns nil if there is nothing to wait for.
func (h *Host) evict(m *mailbox, why Reason, drain time.Duration) *ending {
	if !m.active && len(m.running) == 0 && m.ending == nil {
		return nil
	}
	m.reroute()
	if !m.active { // its turn has not reached the app, and can wait at the next host
		drain = 0
	}
	e := h.end(m, why)
	h.cutAfter(e, drain)
	return e
}

// end deactivates an actor after its running turns, unless that is decided already.
func (h *Host) end(m *mailbox, why Reason) *ending {
	if m.ending == nil {
		m.of.idle.remove(m)
		m.ending = &ending{in: m, why: why, done: make(chan struct{}), abandoned: make(chan struct{})}
		if len(m.running) == 0 {
			h.deactivateSoon(m)
		}
	}
	return m.ending
}

// cutAfter cancels the turns for which a deactivation still waits after a time.
func (h *Host) cutAfter(e *ending, drain time.Duration) {
	switch {
	case e.in.ending != e || len(e.in.running) == 0:
	case drain <= 0:
		e.drained = true
		for _, t := range e.in.running {
			t.cancel(ErrCutOff)
		}
	case e.cut == nil:
		e.cut = time.AfterFunc(drain, func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			if len(e.in.running) > 0 && e.in.ending == e && !e.drained {
				h.o.Log.Warn("a turn is aborted, because it has not finished within "+drain.String()+" while its actor must leave. The app's drainOngoingCallTimeout sets this time",
					"actor", e.in.actor().String())
			}
			h.cutAfter(e, 0)
		})
	}
}

// await waits for deactivations, which may be nil. When ctx ends, it cancels the turns that delay them, and returns
// how many have not ended.
func (h *Host) await(ctx context.Context, all []*ending) (left int) {
	for _, e := range all {
		if e == nil {
			continue
		}
		select {
		case <-e.done:
		case <-ctx.Done():
			h.mu.Lock()
			if !e.ended() {
				h.disown(e)
				left++
			}
			h.mu.Unlock()
		}
	}
	return left
}

// disown lets other hosts activate an actor before its deactivation has ended.
func (h *Host) disown(e *ending) {
	e.disowned = true
	if !goroutine.IsClosed(e.abandoned) {
		close(e.abandoned)
	}
	h.cutAfter(e, 0)
	h.handedOver(e)
}

// hurry lets a deactivation for which a call waits skip the queue. The callers limit how many of these run.
func (h *Host) hurry(e *ending) {
	e.urgent = true
	if e.begun || len(e.in.running) > 0 || h.cleanup.closed {
		return
	}
	e.begun = true
	h.cleanup.workers++
	h.working.Go(func() { h.work(e) })
}

func (h *Host) deactivateSoon(m *mailbox) {
	m.ending.due = time.Now()
	if m.ending.cut != nil {
		m.ending.cut.Stop()
	}
	if m.ending.urgent || len(m.waiting) > 0 {
		h.hurry(m.ending)
		return
	}
	h.cleanup.due = append(h.cleanup.due, m.ending)
	h.startWorker()
}

// workerLimit returns how many workers may take deactivations from the queue.
func (c *cleanupQueue) workerLimit() int {
	if c.rushing > 0 {
		return maxRushing
	}
	return maxWorkers
}

// rush adds workers until its result is called. It is for deactivations that must end before the sidecar or the app
// does, or within a round of placement. Both functions take the lock.
func (h *Host) rush() (end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cleanup.rushing++
	for range min(len(h.cleanup.due), maxRushing) {
		h.startWorker()
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.cleanup.rushing--
	}
}

func (h *Host) startWorker() {
	if c := &h.cleanup; !c.closed && c.workers < c.workerLimit() {
		c.workers++
		h.working.Go(func() { h.work(nil) })
	}
}

// work empties the cleanup queue. It begins with first, unless that is nil.
func (h *Host) work(first *ending) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if first != nil {
		h.deactivate(first.in)
	}
	for c := &h.cleanup; h.background.Err() == nil && c.workers <= c.workerLimit(); {
		if m := h.nextDue(); m != nil {
			h.deactivate(m)
		} else if !h.releaseNext() {
			break
		}
	}
	h.cleanup.workers--
	h.wakeSweeper()
}

// nextDue returns the next actor to deactivate, or nil. An idle one takes calls until a worker is free for it.
func (h *Host) nextDue() *mailbox {
	c := &h.cleanup
	for {
		if len(c.due) == 0 {
			c.due = nil
			m := h.longestIdle()
			if m == nil || m.due().After(h.o.Clock.Now()) {
				return nil
			}
			if m.active && m.instance.hasOverrun() { // only an active actor can accept its save, or recognize it as stale
				m.of.idle.remove(m)
				h.rest(m)
				return nil
			}
			h.end(m, Idle)
		}
		e := c.due[0]
		c.due[0], c.due = nil, c.due[1:]
		if !e.begun {
			e.begun = true
			return e.in
		}
	}
}

// deactivate ends the activation of an actor. It releases the lock while it waits for the app or the store.
func (h *Host) deactivate(m *mailbox) {
	e, handler, wasActive := m.ending, m.of.handler, m.active
	if e.disowned {
		h.awaitUnwinding(m.instance.overrun)
	}
	m.instance.toldToDeactivate = cmp.Or(m.instance.toldToDeactivate, time.Now())
	var forgotten, confirmed bool
	if m.known || m.remembered && e.why == Idle {
		h.mu.Unlock()
		forgotten, confirmed = h.makeForget(h.background, handler, m.actor(), e.why)
		h.mu.Lock()
		m.remembered = wasActive && !forgotten // after another idle timeout, one more attempt is the last
	}
	m.instance.latest = 0
	if wasActive {
		m.active, m.known = false, false
		m.of.active--
	}
	h.endState(m, confirmed)
	if e.why != Idle {
		h.cleanup.lastMoved = time.Now()
	}
	m.ending = nil
	close(e.done)
	h.handedOver(e)
	h.advance(m)
}

// makeForget tells the app to forget an actor. forgotten means that the request must not be repeated, because the app has
// received it, or may have restarted. confirmed means that the app has responded to it.
func (h *Host) makeForget(ctx context.Context, handler Handler, a Actor, why Reason) (forgotten, confirmed bool) {
	ctx, cancel := context.WithTimeout(ctx, deactivateTimeout)
	defer cancel()
	err := handler.Deactivate(ctx, a, why)
	forgotten = err == nil || ctx.Err() == nil && !errors.Is(err, ErrNotRun)
	return forgotten, Confirms(err)
}
