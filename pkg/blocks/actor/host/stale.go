package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Package fenced rejects the writes of a former host. On the current host, the app can still be running an earlier
// turn, and only the name of the turn in a request tells its writes from those of the current turn.

// maxUnconfirmed is the number of turns without a response after which an actor gets a new instance in the app.
const maxUnconfirmed = 1000

var (
	errStale = errors.New("the write comes from a turn that was aborted or lost its connection, and another turn has run since")
	// errFormerInstance is for a writer that shares no memory with the current instance, which can therefore stay.
	errFormerInstance = marked{errors.New("the write comes from a turn whose actor has been activated again, so it could overwrite later state"), fenced.ErrLost}
	errUnnamed        = fmt.Errorf("%w; that is assumed, because the write names no turn while a canceled method may still run: forward the header tracestate or %s", errFormerInstance, TurnHeader)
)

// instance describes the turns of the object that the app has in memory for an actor. Turns are given by their numbers.
type instance struct {
	first uint64
	// latest is the last turn that may have reached the app, other than reentrant ones. It stays during a deactivation,
	// which an SDK with a lock for each actor runs only after that turn and its save. Afterwards it is 0, because an SDK
	// without a lock has discarded the turn's unsaved changes, so a save would have only a part of them.
	latest uint64
	// toldToDeactivate is when the app was first told to deactivate the actor, or zero.
	toldToDeactivate time.Time
	// unconfirmed has the turns that have ended without a response, and that the app may therefore still run.
	unconfirmed []uint64
	// overrun belongs to the last turn of this instance that was cut off, and formerOverrun to the last one of the
	// instances before it. Each may be nil.
	overrun, formerOverrun *overrun
}

// successor returns the instance that replaces i, from a turn on.
func (i *instance) successor(first uint64) instance {
	if i.overrun.mayRun() {
		return instance{first: first, formerOverrun: i.overrun}
	}
	return instance{first: first, formerOverrun: i.formerOverrun}
}

// hasOverrun reports whether the app may still run a turn of the actor that was cut off.
func (i *instance) hasOverrun() bool { return i.overrun.mayRun() || i.formerOverrun.mayRun() }

type turnKey struct{}

// InTurn returns the context for GetState and TransactState of a request with these values of TurnHeader and
// tracestate. A transaction fails with fenced.ErrLost if they name a turn of an earlier activation, or a turn without a
// response that a later one has followed.
func InTurn(ctx context.Context, turn, tracestate []string) context.Context {
	name := tracing.TurnName(tracestate)
	if len(turn) > 0 {
		name = turn[0]
	}
	if name == "" {
		return ctx
	}
	return context.WithValue(ctx, turnKey{}, name)
}

// turnIn returns the name that InTurn has put into the context, or "" unless it identifies a turn of the actor.
func turnIn(ctx context.Context, a Actor) string {
	if name, ok := ctx.Value(turnKey{}).(string); ok && isTurnOf(a, name) {
		return name
	}
	return ""
}

// noteUnconfirmed records that a turn ends without the app's response.
func (h *Host) noteUnconfirmed(t *turn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := t.in
	m.instance.unconfirmed = append(m.instance.unconfirmed, t.number)
	if len(m.instance.unconfirmed) >= maxUnconfirmed {
		m.remembered = true
	}
}

// hookTime is how long a deactivation must last to show that it waits for a lock, and not for its hook.
// It ends before a move gives the deactivation up.
const hookTime = stallTimeout - 500*time.Millisecond

// awaitDeactivation holds back the save of an aborted turn while its actor is being deactivated. An SDK with a lock for each
// actor cannot respond to that before the save has ended. One without a lock has discarded some of the turn's changes,
// and its response makes the rest stale.
func (h *Host) awaitDeactivation(ctx context.Context, a Actor, name string) {
	number, isOwn := h.turnNumber(name)
	var left time.Duration
	h.mu.Lock()
	if m := h.find(a); isOwn && m != nil && number == m.instance.latest && slices.Contains(m.instance.unconfirmed, number) {
		left = time.Until(m.instance.toldToDeactivate.Add(hookTime))
	}
	h.mu.Unlock()
	if left > 0 {
		backoff.Sleep(ctx, left)
	}
}

// checkCurrent returns an error if a write of the named turn could overwrite later state. A turn that has responded
// may leave work behind, such as a timer in the app, so its writes are accepted as long as its instance lives.
func (h *Host) checkCurrent(a Actor, name string) error {
	number, isOwn := h.turnNumber(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.find(a)
	switch {
	case name == "":
		// A method can lose its trace context. A deactivation never has a name.
		if m != nil && m.instance.toldToDeactivate.IsZero() && m.instance.formerOverrun.mayRun() {
			return errUnnamed
		}
	case !isOwn: // the app has outlived its sidecar, with the instance in memory
		return errStale
	case m == nil || number < m.instance.first:
		return errFormerInstance
	case number != m.instance.latest && slices.Contains(m.instance.unconfirmed, number):
		return errStale
	}
	return nil
}

// naming is what the app has shown since its start. A value is replaced only by a greater one.
type naming uint8

const (
	namingUnknown naming = iota
	// namesTurns means that a read or write of state has named its turn.
	namesTurns
	// omitsTurns means that a write during a turn has named none, so a late write cannot be recognized.
	omitsTurns
)

// noteNaming learns from a request for an actor's state whether the app names its turns. name is the turn that the
// request names, or "". A read without a name shows nothing, because tools send such reads too.
func (h *Host) noteNaming(a Actor, name string, isWrite bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.find(a)
	duringTurn := m != nil && m.instance.toldToDeactivate.IsZero() && (len(m.running) > 0 || m.instance.hasOverrun())
	switch {
	case name != "":
		h.naming = max(h.naming, namesTurns)
	case isWrite && duringTurn:
		h.naming = omitsTurns
	}
}
