package host

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
)

// ReentrancyHeader has the id that the reentrant calls of a turn share.
const ReentrancyHeader = "Dapr-Reentrancy-Id"

// ActivationHeader has an id that changes whenever the actor is activated. An app that has kept an actor from another
// activation must not use its cached state.
const ActivationHeader = "Dapr-Actor-Activation-Id"

const fullAdvice = "make its methods faster, or spread the work over more actors"

// mailbox has the turns of one actor. It exists while the actor is active, has calls, or may be remembered by the
// app. Calls that wait stay in it during a deactivation, and activate the actor again.
type mailbox struct {
	of *actorType
	id string

	running []*turn // more than one only with reentrancy
	waiting []*turn // in order of arrival
	ending  *ending // set from the decision to deactivate until that is done; no waiting turn begins then

	active bool
	// instance is replaced only while no turn has reached the app, so a running turn reads instance.first without the lock.
	instance instance
	// known says that a turn of the activation may have reached the app. Otherwise the app gets no deactivation, because
	// an SDK may crash on the deactivation of an actor which it does not have.
	known bool
	// remembered says that the app may have an instance in memory that the next turn must not use: the actor is not
	// active, or an aborted turn may still be changing that instance.
	remembered bool
	// outrunsCancel says that a cancelled method has gone on beside a later turn, and lost its save. The actor's next
	// aborted turns are therefore awaited. Otherwise each repetition of a slow call would make the one before it fail.
	outrunsCancel bool
	state         *fenced.State // nil until the activation is checked, or uses it
	// reset is set while the app is made to forget a stale instance.
	reset *reset
	// discarded is set from the first discarded write until the app has forgotten that instance.
	discarded *discardedWrites

	// An idle mailbox is in the idleList of its type.
	idleSince  time.Time
	prev, next *mailbox
}

func (m *mailbox) actor() Actor { return Actor{Type: m.of.name, ID: m.id} }

// turn is a call in a mailbox.
type turn struct {
	in         *mailbox
	reentrancy string
	chain      chain
	cancel     context.CancelCauseFunc
	// admitted gets nil when a waiting turn may begin, or why it has left the mailbox.
	admitted chan error
	// since is when the turn began to wait, and later when it began to run.
	since time.Time

	// These are set when the turn may begin.
	number  uint64
	name    string
	handler Handler
	nested  bool // it has entered reentrantly, beside a running turn

	// state is that of the activation which the turn begins, if it is checked. wasReset says that the turn follows a reset.
	state    *fenced.State
	wasReset bool

	// previous is the value of instance.latest that the turn has replaced.
	previous uint64
	// sent is set before leave, if the turn may have reached the app.
	sent bool
}

// reenters reports whether a call belongs to the running turn of a reentrant actor.
func (h *Host) reenters(c *Call) bool {
	id := get(c.Request.Header, ReentrancyHeader)
	if id == "" {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.find(c.Actor)
	return m != nil && m.admits(id)
}

// admits reports whether a call with the reentrancy id enters beside the running turns. It does not before the
// first one has activated the actor, nor after they were cut off: nothing would end it then.
func (m *mailbox) admits(id string) bool {
	return id != "" && m.of.settings.Reentrant && len(m.running) > 0 && m.running[0].reentrancy == id &&
		m.active && m.reset == nil && (m.ending == nil || !m.ending.drained)
}

// enter puts a turn into the mailbox of its actor, and waits until it may begin. If it returns nil, the caller must
// call leave.
func (h *Host) enter(ctx context.Context, a Actor, t *turn) error {
	h.mu.Lock()
	suspected, err := h.queue(a, t)
	h.mu.Unlock()
	if err != nil || t.admitted == nil {
		return err
	}
	release, err := admission.Hold(ctx, "the actor "+a.String(), fullAdvice)
	if err != nil {
		return h.withdraw(t, err)
	}
	defer release()
	var suspicion <-chan time.Time
	if suspected {
		timer := time.NewTimer(cycleGracePeriod)
		defer timer.Stop()
		suspicion = timer.C
	}
	for {
		select {
		case err := <-t.admitted:
			return err
		case <-ctx.Done():
			return h.withdraw(t, ctx.Err())
		case <-suspicion:
			h.mu.Lock()
			c := h.cycle(t)
			h.mu.Unlock()
			if c != nil {
				return h.withdraw(t, c.err())
			}
		}
	}
}

// queue begins a turn, or makes it wait. suspected says that the waiting turn may be part of a cycle.
func (h *Host) queue(a Actor, t *turn) (suspected bool, err error) {
	m, err := h.open(a, t.reentrancy)
	if err != nil {
		return false, err
	}
	t.in = m
	switch s := m.of.settings; {
	case m.admits(t.reentrancy):
		if len(m.running) >= s.MaxDepth {
			return false, fmt.Errorf("%w: the actor %s has %d reentrant calls: raise maxStackDepth, or end the recursion", ErrDepth, a, s.MaxDepth)
		}
		t.nested = true
		h.begin(t)
	case len(m.running) == 0 && m.ending == nil:
		m.of.idle.remove(m)
		h.begin(t)
	case len(m.waiting) >= h.o.MaxWaiting:
		return false, fmt.Errorf("%w: %d calls wait for %s already: %s", ErrFull, h.o.MaxWaiting, a, fullAdvice)
	default:
		c := h.cycle(t)
		if c != nil && c.certain {
			return false, c.err()
		}
		suspected = c != nil
		t.since = time.Now()
		t.admitted = make(chan error, 1)
		m.waiting = append(m.waiting, t)
		if m.ending != nil {
			h.hurry(m.ending)
		}
	}
	m.of.pending++
	return suspected, nil
}

// open returns the mailbox for a call with the reentrancy id, which may be a new one.
func (h *Host) open(a Actor, reentrancy string) (*mailbox, error) {
	m, t := h.find(a), h.types[a.Type]
	switch {
	case m != nil && (t.hosted || m.admits(reentrancy)):
		return m, nil
	case t == nil || !t.hosted:
		return nil, ErrMoved
	case h.mailboxes >= h.o.MaxActive:
		return nil, fmt.Errorf("%w: its sidecar has %d active actors already: shorten actorIdleTimeout, or run more instances of the app", ErrFull, h.o.MaxActive)
	}
	m = &mailbox{of: t, id: strings.Clone(a.ID)} // the id may be a part of a large message
	t.mailboxes[m.id] = m
	h.mailboxes++
	return m, nil
}

// begin marks a turn as running.
func (h *Host) begin(t *turn) {
	m := t.in
	if t.reentrancy == "" && m.of.settings.Reentrant {
		t.reentrancy = uuid.NewString()
	}
	h.lastTurn++
	t.number = h.lastTurn
	t.name = h.turnName(m.actor(), t.number)
	t.handler = m.of.handler
	t.since = time.Now()
	h.turns[t.name] = t
	m.running = append(m.running, t)
}

// withdraw takes a turn out of its mailbox before it has run, and returns why.
func (h *Host) withdraw(t *turn, why error) error {
	h.mu.Lock()
	m := t.in
	i := slices.Index(m.waiting, t)
	if i >= 0 {
		m.waiting = slices.Delete(m.waiting, i, i+1)
		m.of.pending--
	}
	h.mu.Unlock()
	if i < 0 && <-t.admitted == nil { // it was admitted at the same time
		h.leave(t)
	}
	return why
}

// leave ends a running turn.
func (h *Host) leave(t *turn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := t.in
	m.known = m.known || t.sent
	if !t.sent && m.instance.latest == t.number {
		m.instance.latest = t.previous
	}
	delete(h.turns, t.name)
	m.of.pending--
	if m.running = slices.DeleteFunc(m.running, func(other *turn) bool { return other == t }); len(m.running) == 0 {
		m.running = nil
		h.advance(m)
	}
}

// advance decides what happens in a mailbox without a running turn.
func (h *Host) advance(m *mailbox) {
	if len(m.waiting) == 0 {
		m.waiting = nil // an idle actor keeps no memory of a burst
	}
	switch {
	case m.ending != nil:
		h.deactivateSoon(m)
	case len(m.waiting) > 0:
		t := m.waiting[0]
		m.waiting[0], m.waiting = nil, m.waiting[1:]
		h.begin(t)
		t.admitted <- nil
	case m.active || m.remembered:
		h.rest(m)
	default:
		delete(m.of.mailboxes, m.id)
		h.mailboxes--
	}
}

// reroute makes the waiting calls look for the actor's host again.
func (m *mailbox) reroute() {
	for _, t := range m.waiting {
		t.admitted <- ErrMoved
	}
	m.of.pending -= len(m.waiting)
	m.waiting = nil
}
