package workers

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
)

// maxOverdue is how many activities are remembered after their timeout, so that their late results are recognized.
const maxOverdue = 10_000

// awaitActivity waits until an activity that was sent to a worker has a response, fails or times out.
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

// began returns the time from which an activity's timeout counts. While the activity may be queued inside the SDK, each
// result of its worker moves that time forward. So a running activity can outlast its timeout, and a queued one times
// out only if the worker finishes nothing for the whole timeout. The caller holds mu.
func (it *item) began() time.Time {
	if it.mayWait && it.worker.lastResult.After(it.since) {
		return it.worker.lastResult
	}
	return it.since
}

// noteSent numbers an activity that was sent to the worker. If the worker has more items than it is known to run at
// once, the activity is marked as possibly queued inside the SDK. The caller holds mu.
func (w *worker) noteSent(it *item) {
	w.activities++
	it.position = w.activities
	if w.sdk.RunsAtOnce == 0 || len(w.items) <= w.sdk.RunsAtOnce {
		return
	}
	for len(w.mayWait) > 0 && w.mayWait[0].finished() {
		w.dequeue()
	}
	it.mayWait, w.mayWait = true, append(w.mayWait, it)
}

// noteResult is called for each result of an activity, even after its timeout. The result proves that all activities
// sent before that one have left the SDK's queue. The caller holds mu.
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
