package runqueue

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// submit passes a request to the goroutine of its queue, and waits for the commit.
func (q *Queues) submit(ctx context.Context, r *request) (holds bool, _ error) {
	r.result = make(chan error, 1)
	q.mu.Lock()
	others, hasGoroutine := q.pending[r.Queue]
	q.pending[r.Queue] = append(others, r)
	q.mu.Unlock()
	if !hasGoroutine {
		q.background(func(ctx context.Context) { q.run(ctx, r.Queue) })
	}
	select {
	case err := <-r.result:
		return r.holds, err
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// run commits batches until a queue has neither requests nor slots to fill.
func (q *Queues) run(ctx context.Context, name Name) {
	goroutine.GrowStack()
	for unfinished := false; ; {
		q.mu.Lock()
		requests := q.pending[name]
		if len(requests) == 0 && !unfinished {
			delete(q.pending, name)
			q.mu.Unlock()
			return
		}
		q.mu.Unlock()

		b := batch{limits: q.Limits(name), isOwner: q.Owns(name)}
		err := q.process(ctx, name, &b, requests)
		if err == nil {
			requests = b.requests
		}
		if err == nil && b.isOwner {
			q.cache.put(b.workingCopy)
		}
		// After an error, the callers retry their requests. But no caller would fill the free slots that an earlier batch
		// had no room for, so a review must do that. The same applies if this sidecar does not own the queue.
		interrupted := err != nil && unfinished
		unfinished = err == nil && b.queue.CanStep(b.limits) && b.queue.Waiting > 0
		if interrupted || unfinished && !b.isOwner {
			unfinished = false
			q.o.Recovery.ReviewQueue(name.actorID(), 0)
		}

		q.mu.Lock()
		q.pending[name] = q.pending[name][len(requests):]
		q.mu.Unlock()
		for _, r := range requests {
			r.result <- err
		}
	}
}

// batch is one transaction of a queue.
type batch struct {
	workingCopy
	limits lanes.Limits
	// isOwner says that this sidecar owns the queue. Only the owner hands out free slots, because replicas can have
	// different limits during a rollout.
	isOwner bool
	// requests has the requests that fitted into this transaction. The others wait for the next batch.
	requests []*request
	// admitted has the members that got a slot and must be told so. A member that joined in this batch is left out,
	// because the response to its join tells it.
	admitted []lanes.Member
}

// apply applies requests in order and hands out free slots, in memory. It stops before the transaction could change more
// than room rows.
func (b *batch) apply(requests []*request, room int) {
	for _, r := range requests {
		// A new queue's first transaction takes only one member. A second member might have to wait, which would list the
		// queue in the directory before its head is stored, and ReviewAll would remove that entry as stale.
		createsHead := !b.head.exists() && !b.queue.IsEmpty()
		if createsHead || !b.queue.HasRoom(room-lanes.MaxChanges) {
			break
		}
		switch r.method {
		case methodJoin:
			b.queue.Join(r.Member)
		case methodHold:
			b.queue.Hold(r.Member)
		case methodLeave:
			b.queue.Leave(r.Member)
		}
		b.requests = append(b.requests, r)
		b.fillSlots(room)
	}
	b.fillSlots(room)
	for _, r := range b.requests {
		if r.method == methodJoin {
			r.holds = b.queue.Holds(r.Member)
			b.admitted = slices.DeleteFunc(b.admitted, func(m lanes.Member) bool { return m == r.Member })
		}
	}
}

func (b *batch) fillSlots(room int) {
	for b.isOwner && b.queue.Waiting > 0 && b.queue.CanStep(b.limits) && b.queue.HasRoom(room) {
		if m, ok := b.queue.Step(b.limits); ok {
			b.admitted = append(b.admitted, m)
		}
	}
}

// process reads a queue, applies requests, and commits the result.
func (q *Queues) process(ctx context.Context, name Name, b *batch, requests []*request) error {
	ctx, cancel := context.WithTimeout(ctx, recovery.CommitTimeout)
	defer cancel()
	last := q.cache.take(name)
	room, err := q.store.room()
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return err
	}
	hasJoin := slices.ContainsFunc(requests, func(r *request) bool { return r.method == methodJoin })
	if hasJoin && !b.isOwner {
		return errors.New("the queue has moved to another sidecar")
	}
	b.workingCopy, err = q.store.open(ctx, name, last)
	if err != nil {
		return err
	}
	// Most requests change two rows, a member and its lane, so the transaction has no room for more of them.
	requests = requests[:min(len(requests), room/2)]
	if err := q.store.prefetch(ctx, b.workingCopy, membersOf(requests)); err != nil {
		return err
	}
	formerLimits := b.head.Limits
	if name.Gate == record.LimitGate && b.isOwner {
		b.adoptLimits(q.o.LacksWorker(name.Of))
	}
	b.apply(requests, room)
	if errors.Is(b.queue.Err, lanes.ErrBrokenLink) {
		return cmp.Or(q.store.confirm(ctx, &b.head), q.store.damaged(name.actorID(), b.queue.Err))
	}
	if b.queue.Err != nil {
		return b.queue.Err
	}

	rows := b.queue.Changes()
	changed := len(rows) > 0 || b.queue.Head != b.head.Head
	// A join that changes nothing may come from recovery after a restore, which may also have lost the queue's entry in
	// the directory. So such a join lists the queue again.
	mayBeUnlisted := !b.head.Listed || hasJoin && !changed
	if b.queue.Waiting > 0 && mayBeUnlisted {
		if err := q.Hold(ctx, directory, b.head.listing()); err != nil {
			return err
		}
		b.head.Listed = true
	}
	hasNewLimits := b.head.exists() && b.head.Limits != formerLimits
	if !changed && !hasNewLimits {
		return q.store.confirm(ctx, &b.head)
	}
	b.head.Head = b.queue.Head
	return q.commit(ctx, &b.head, rows, b.admitted)
}

func membersOf(requests []*request) (members []lanes.Member) {
	for _, r := range requests {
		if r.method != methodAdvance {
			members = append(members, r.Member)
		}
	}
	return members
}

// commit writes a queue, and tells the admitted instances in the background.
func (q *Queues) commit(ctx context.Context, h *head, rows map[string]*lanes.Row, admitted []lanes.Member) (err error) {
	release := func() {}
	if len(admitted) > 0 {
		release, err = q.o.Recovery.Cover(ctx)
		if err != nil {
			return err
		}
	}
	if err := q.store.commit(ctx, h, rows); err != nil {
		if h.Name != directory {
			// The store may have applied the failed write, or may apply it within CommitTimeout. Instances would then hold
			// slots without being told, even after a retry. A review at both times tells them.
			q.o.Recovery.ReviewQueue(h.actorID(), 0)
			q.o.Recovery.ReviewQueue(h.actorID(), recovery.CommitTimeout)
		}
		release()
		return err
	}
	q.watchAfter(h)
	if len(admitted) > 0 {
		q.background(func(ctx context.Context) {
			defer release()
			if q.admitAll(ctx, h.Name, admitted) != nil {
				q.o.Recovery.ReviewQueue(h.actorID(), 0)
			}
		})
	}
	if h.IsEmpty() && h.Listed {
		q.background(func(ctx context.Context) { _ = q.Leave(ctx, directory, h.listing()) }) // ReviewAll tries again.
	}
	return nil
}
