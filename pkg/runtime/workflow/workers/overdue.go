package workers

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/timeouts"
)

// maxOverdue is how many activities are remembered after their time limit, so that their late results are recognized.
const maxOverdue = 10_000

// awaitActivity waits until a posted activity has a response or an error, which may be that of its time limit.
func (p *Pool) awaitActivity(ctx context.Context, it *item) {
	err := timeouts.Of(ctx).Await(it.done, func() time.Time {
		p.mu.Lock()
		defer p.mu.Unlock()
		return it.began()
	})
	if err == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if it.finished() {
		return
	}
	// The worker still has the item, and it keeps its address: its result must not pass for that of a later one.
	it.finish(nil, err)
	it.overdue = true
	p.suspects.forget(it.asTask())
	if p.overdue = append(p.overdue, it); len(p.overdue) > maxOverdue {
		p.resolve(p.overdue[0], nil, nil)
		p.overdue[0] = nil
		p.overdue = p.overdue[1:]
	}
}

// The SDKs for JavaScript and Python queue the items for which they have no room, and do not say when one begins. But
// they take them in order, each when another has ended. So an activity has begun at the latest with the worker's last
// result, and has certainly begun once a later one has its result.

// began returns the latest time at which an activity may have begun, unless it still waits. The caller holds mu.
func (it *item) began() time.Time {
	if it.mayWait && it.worker.lastResult.After(it.since) {
		return it.worker.lastResult
	}
	return it.since
}

// noteSent follows the posting of an activity. The caller holds mu.
func (w *worker) noteSent(it *item) {
	w.activities++
	it.position = w.activities
	if len(w.items) <= w.runsAtOnce {
		return
	}
	for len(w.mayWait) > 0 && w.mayWait[0].finished() {
		w.dequeue()
	}
	it.mayWait, w.mayWait = true, append(w.mayWait, it)
}

// noteResult follows the result of an activity, also a late one. The caller holds mu.
func (w *worker) noteResult(it *item, now time.Time) {
	for len(w.mayWait) > 0 && w.mayWait[0].position <= it.position {
		w.dequeue()
	}
	w.lastResult = now
}

func (w *worker) dequeue() {
	first := w.mayWait[0]
	first.since, first.mayWait = first.began(), false
	w.mayWait[0] = nil
	w.mayWait = w.mayWait[1:]
}
