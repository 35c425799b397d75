package runqueue

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// A changed queue is reviewed after firstReview, or after reviewPerHolder per holder if that is longer: 50 seconds for
// 1,000 holders. While members wait, reviews repeat at doubling intervals. Once the interval exceeds lastReview, the
// queue is left to recovery's periodic scan.
const (
	firstReview     = 5 * time.Second
	reviewPerHolder = 50 * time.Millisecond
	lastReview      = 5 * time.Minute
)

// admitAll tells instances that they have a slot. If an instance does not need its slot, for example because it was
// terminated, the slot is freed.
func (q *Queues) admitAll(ctx context.Context, name Name, members []lanes.Member) error {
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

// Review repairs a queue after lost messages. It frees the slots of ended instances, notifies the holders that are still
// waiting, and hands out free slots under the current limits. It cannot repair a lost join. A holder whose record cannot
// be read keeps its slot. Any sidecar may call Review.
func (q *Queues) Review(ctx context.Context, actorID string) error {
	h, holders, err := q.holders(ctx, actorID, math.MaxInt)
	if err != nil {
		return fmt.Errorf("review a queue of workflow instances: %w", err)
	}
	var failure error
	var unaware []lanes.Member
	for _, m := range holders {
		ticket, err := q.o.Records.ActiveTicket(ctx, m.ID)
		switch {
		case err != nil:
		case !belongs(ticket, h.Name, m):
			// The record lacks this ticket. Tickets are committed before the join, so the instance is not just starting: it
			// has ended or was purged.
			err = q.Leave(ctx, h.Name, m)
		case ticket.Awaits == h.Gate:
			unaware = append(unaware, m)
		}
		failure = cmp.Or(failure, err)
	}
	if h.Waiting > 0 {
		_, err = q.call(ctx, methodAdvance, h.Name, lanes.Member{})
	}
	return cmp.Or(q.admitAll(ctx, h.Name, unaware), failure, err)
}

// belongs reports whether the ticket in an instance's record confirms a queue's member: the ticket numbers are equal,
// and the instance has reached this queue.
func belongs(t record.Ticket, name Name, m lanes.Member) bool {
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

// watchAfter schedules a review after a commit of a queue. A first review that is already scheduled keeps its time, or a
// busy queue would never be reviewed.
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

// unwatch cancels the scheduled reviews of a queue. The caller holds mu.
func (q *Queues) unwatch(name Name) {
	if w := q.watches[name]; w != nil {
		w.timer.Stop()
		delete(q.watches, name)
	}
}
