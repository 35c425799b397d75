package runqueue

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// A queue is reviewed firstReview after a change, or reviewPerHolder for each holder if that is more. While members
// wait, further reviews follow at doubling intervals up to lastReview. After that, only ReviewAll finds the queue.
const (
	firstReview     = 5 * time.Second
	reviewPerHolder = 50 * time.Millisecond
	lastReview      = 5 * time.Minute
)

// admitAll tells instances that they have a slot, and frees the slots of those that need none.
func (q *Queues) admitAll(ctx context.Context, name Name, members []Member) error {
	var group errgroup.Group
	for _, m := range members {
		q.admitting <- struct{}{}
		group.Go(func() error {
			defer func() { <-q.admitting }()
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			needsSlot, err := q.o.Admit(ctx, name.Gate, m)
			if err != nil {
				return fmt.Errorf("start the instance %.200q from %s: %w", m.ID, name, err)
			}
			if needsSlot {
				return nil
			}
			return q.Leave(ctx, name, m)
		})
	}
	return group.Wait()
}

// Review compares the holders of a queue with their records, and applies the current limits. That replaces any lost
// message but a join. A holder whose record cannot be read keeps its slot. Any sidecar may call Review.
func (q *Queues) Review(ctx context.Context, actorID string) error {
	h, holders, err := q.holders(ctx, actorID, math.MaxInt)
	if err != nil {
		return fmt.Errorf("review a queue of workflow instances: %w", err)
	}
	var failure error
	var unaware []Member
	for _, m := range holders {
		ticket, err := q.o.Records.ActiveTicket(ctx, m.ID)
		switch {
		case err != nil:
		case !belongs(ticket, h.Name, m):
			// An instance joins only after the commit of its ticket, so this one has ended or is gone.
			err = q.Leave(ctx, h.Name, m)
		case ticket.Awaits == h.Gate:
			unaware = append(unaware, m)
		}
		failure = cmp.Or(failure, err)
	}
	if h.Waiting > 0 {
		_, err = q.call(ctx, methodAdvance, h.Name, Member{})
	}
	return cmp.Or(q.admitAll(ctx, h.Name, unaware), failure, err)
}

// belongs reports whether the active ticket of an instance makes it this member of a queue.
func belongs(t record.Ticket, name Name, m Member) bool {
	return t.ID == m.Ticket && t.Reached(name.Gate)
}

// ReviewAll asks recovery to review the queues in the directory, or only those of this sidecar. In an app without
// queues, it costs one read.
func (q *Queues) ReviewAll(ctx context.Context, onlyOwn bool) error {
	_, listed, failure := q.holders(ctx, directory.actorID(), math.MaxInt)
	for _, m := range listed {
		if onlyOwn && !q.owns(m.ID) {
			continue
		}
		if h, err := q.store.head(ctx, m.ID); err == nil && h.Incarnation != m.Ticket {
			failure = cmp.Or(failure, q.Leave(ctx, directory, m))
		} else {
			q.o.Recovery.ReviewQueue(m.ID, 0)
		}
	}
	if failure != nil {
		return fmt.Errorf("review %s: %w", directory, failure)
	}
	return nil
}

// watch plans the reviews that follow a change of a queue. Queues.mu protects it.
type watch struct {
	timer      *time.Timer
	hasFired   bool
	hasWaiters bool
}

// watchAfter runs after each commit. A busy queue does not postpone its review.
func (q *Queues) watchAfter(h *head) {
	q.mu.Lock()
	defer q.mu.Unlock()
	name := h.Name
	if w := q.watches[name]; w != nil && !w.hasFired && !h.IsEmpty() {
		w.hasWaiters = h.Waiting > 0
		return
	}
	q.unwatch(name)
	if h.IsEmpty() || name == directory {
		return
	}
	w := &watch{hasWaiters: h.Waiting > 0}
	q.watches[name] = w
	delay := max(firstReview, time.Duration(h.Running)*reviewPerHolder)
	w.timer = time.AfterFunc(delay, func() {
		isOwner := q.Owns(name)
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.watches[name] != w {
			return
		}
		q.o.Recovery.ReviewQueue(name.actorID(), 0)
		w.hasFired = true
		delay *= 2
		if isOwner && w.hasWaiters && delay <= lastReview {
			w.timer.Reset(delay)
		} else {
			q.unwatch(name)
		}
	})
}

// unwatch needs mu.
func (q *Queues) unwatch(name Name) {
	if w := q.watches[name]; w != nil {
		w.timer.Stop()
		delete(q.watches, name)
	}
}
