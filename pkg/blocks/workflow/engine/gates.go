package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// Before its first turn, an instance may have to pass gates: the queue of its ordering key, its start time, and the
// queue of maxRunning. The ticket in its record says which one it awaits. runqueues.go has the calls to and from the queues.

// joinTimeout limits how long the caller of a start waits for the instance's queue.
const joinTimeout = 30 * time.Second

// gateState is what the owner has learned since the stored ticket last changed. After a reload, the queue tells it again.
type gateState struct {
	// waits says that the queue has stored the instance without a slot, and hasSlot that the queue has given it one.
	waits, hasSlot bool
	// saveBy is set once the instance has passed its last gate. The first turn commits that, unless it takes until saveBy.
	saveBy time.Time
	// drain belongs to record.ActivitiesGate.
	drain drainState
}

func (g *gateState) passedLast() bool { return !g.saveBy.IsZero() }

// ticket returns the stored ticket, without a last gate that has been passed since.
func (d *mutableState) ticket() record.Ticket {
	if d.gate.passedLast() {
		return withoutGate(d.rec.Ticket())
	}
	return d.rec.Ticket()
}

func withoutGate(t record.Ticket) record.Ticket {
	if !t.HasQueue() {
		return record.Ticket{}
	}
	t.Awaits = record.NoGate
	return t
}

// isJoining reports whether the instance awaits a queue, and cannot yet rely on that queue to wake it.
func (d *mutableState) isJoining() bool {
	return d.ticket().Queued() && d.working() && (!d.gate.waits || d.gate.hasSlot)
}

// noteQueue takes what the queue at a gate has said about a ticket, and reports whether the stored ticket awaits that.
func (d *mutableState) noteQueue(ticket uint64, gate record.Gate, hasSlot bool) bool {
	if !d.loaded() || d.rec.Ticket().ID != ticket || d.rec.Ticket().Awaits != gate {
		return false
	}
	if hasSlot {
		d.gate.hasSlot = true
	} else {
		d.gate.waits = true
	}
	return true
}

func (d *mutableState) passLastGate(saveBy time.Time) { d.gate.saveBy = saveBy }

// newTicket returns the ticket for a start that does not come from another instance. It is zero if there is no gate.
func (in *instance) newTicket(start *event) record.Ticket {
	return in.nextTicket(record.Ticket{ID: rand.Uint64() | 1}, start)
}

// rerunTicket is newTicket for a rerun, whose only gate is maxRunning.
func (in *instance) rerunTicket(start *event) record.Ticket {
	return in.nextTicket(record.Ticket{ID: rand.Uint64() | 1, Awaits: record.StartTimeGate}, start)
}

// nextTicket returns the ticket for the gate after the one that t awaits.
func (in *instance) nextTicket(t record.Ticket, start *event) record.Ticket {
	limits := in.engine.opts.MaxRunning(nameOf(start))
	isLimited := limits.Total > 0 || limits.PerKey > 0 && workflowkey.Of(start) != ""
	switch {
	case t.Awaits < record.OrderingGate && workflowkey.OrderingOf(start) != "":
		t.Awaits, t.Ordered = record.OrderingGate, true
	case t.Awaits < record.StartTimeGate && in.data.startsLater(start, in.engine.opts.Clock):
		// This does not depend on the limits, because one may be set before the start time.
		t.Awaits = record.StartTimeGate
	case t.Awaits < record.LimitGate && isLimited:
		t.Awaits, t.Limited = record.LimitGate, true
	default:
		return withoutGate(t)
	}
	return t
}

// ticketAfter returns the ticket that a transaction writes.
func ticketAfter(d *mutableState, tx *transaction) record.Ticket {
	beginsAnew := (tx.Reset || tx.Past != nil) && d.index.Ended != nil
	switch {
	case tx.Ticket.ID != 0 || beginsAnew:
		return tx.Ticket
	case d.isDraining() || mustDrain(d, tx):
		t := d.ticket()
		t.Awaits = record.ActivitiesGate
		return t
	case tx.ended:
		return withoutGate(d.ticket())
	}
	return d.ticket()
}

// passGates moves the instance past the gates that are open, and returns its state afterwards.
func (in *instance) passGates(now time.Time) (instanceState, error) {
	d := in.data
	for {
		state := in.state()
		t := d.ticket()
		isDue := t.Awaits == record.StartTimeGate && state.needsTurn()
		switch {
		case t.Awaits == record.ActivitiesGate:
			return state, in.drain()
		case t.Awaits == record.NoGate || d.terminating:
			return state, nil
		case !isDue && !d.gate.hasSlot:
			if d.isJoining() {
				in.outbox.sendJoin()
			}
			return state, nil
		}
		next := in.nextTicket(t, d.start)
		// A sidecar without a worker may lack the app's Configuration, so it cannot conclude that there is no limit.
		workers := in.engine.opts.Workers.Changes()
		if !next.Limited && in.engine.opts.LacksWorker(nameOf(d.start)) {
			if isDue {
				return stateUnattended, in.turns.skipTurn(workers)
			}
			next.Awaits = record.StartTimeGate
		}
		if err := in.enterGate(next, now); err != nil {
			return state, err
		}
	}
}

// enterGate gives the instance its next ticket. A rerun has no first turn that would commit it.
func (in *instance) enterGate(next record.Ticket, now time.Time) error {
	isRerun := in.data.phase() == owed.Queued && in.data.index.Started != nil
	if next.Awaits == record.NoGate && !isRerun {
		in.data.passLastGate(now.Add(callerSaveDelay))
		return nil
	}
	return in.committer.commit(change{Change: record.Change{Ticket: next}})
}

// skipTurn acts as if an attempt at a turn had found no worker.
func (r *turnRunner) skipTurn(workers uint64) error {
	r.wait.workers = workers
	return r.awaitWorker()
}

// submitStart is submit for a request that may start an instance. It returns only once the instance has its place in
// its queue, so that a later start is behind this one.
func (e *Engine) submitStart(ctx context.Context, id string, r *request) (queued bool, _ error) {
	if err := e.submit(ctx, id, r); err != nil || !r.mayQueue {
		return false, err
	}
	limited, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var ticket record.Ticket
	err := e.submit(limited, id, &request{isConfirmed: true, do: func(in *instance) error {
		successorIsDue := in.data.needsSuccessor() && !in.data.isDraining()
		if in.data.isJoining() || successorIsDue {
			return errParked
		}
		ticket = in.data.ticket()
		return nil
	}})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = fmt.Errorf("the workflow instance %[1]s is stored, but has no place in its queue yet: `dapr workflow explain %[1]s` says why", id)
	}
	return err == nil && ticket.Queued(), err
}

// mayQueue reports whether the instance awaits a queue, or its successor is likely to.
func (d *mutableState) mayQueue() bool {
	return d.ticket().Queued() || d.ticket().Limited && d.needsSuccessor()
}
