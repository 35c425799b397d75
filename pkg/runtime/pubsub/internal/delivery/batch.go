package delivery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/join/sessiondelivery"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/join/sessions"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/subscription"
)

// orderedWait is how long a batch of an ordered subscription waits for more events. The wait is short, because the next
// event with the same key comes only after the app's response.
const orderedWait = 5 * time.Millisecond

// batcher collects the events of a bulk subscription, and passes several to the app in one request.
type batcher struct {
	call func(ctx context.Context, s *subscription.Subscription, path string, entries []*entry) error
	// maxSize is how many events a batch can have. maxSize never exceeds the number of events that the sidecar can hold
	// unacknowledged, because a larger batch would never fill. A batch that the driver has collected is exempt. mu
	// guards the field.
	maxSize int

	mu      sync.Mutex
	pending map[batchKey]*batch
}

// batchKey groups events for bulk delivery: only events with equal keys reach the app in one request.
type batchKey struct {
	path, topic string
	session     *sessions.Session   // nil for the pod's app
	source      *broker.DriverBatch // may be nil
}

// batch is a list of events for one call of the app.
type batch struct {
	entries []*entry
	full    chan struct{}
	done    chan struct{} // closed when each entry has its result
	// wait is how long the batch waits for more events.
	wait time.Duration
	// after keeps the order when a batch from the broker is split into several requests to the app. It is closed when the
	// previous request is done, and is nil for the first request.
	after <-chan struct{}
}

// entry is an event in a batch.
type entry struct {
	// id is unique among all batches, because SDKs use an entry's ID as the ID of a raw payload.
	id     string
	event  Arrival
	result error
}

func (a *appCaller) newBatcher(br *broker.Broker, s *subscription.Subscription) *batcher {
	q := &batcher{call: a.callHTTP, pending: make(map[batchKey]*batch)}
	q.resize(br, s)
	if !a.app.Protocol().IsHTTP() {
		q.call = a.callGRPC
	}
	return q
}

// resize sets maxSize. For example, maxMessagesCount 100 with a concurrency of 10 gives batches of 10 events.
func (q *batcher) resize(br *broker.Broker, s *subscription.Subscription) {
	q.mu.Lock()
	defer q.mu.Unlock()
	parallel, _ := slotBounds(br, s)
	q.maxSize = min(s.BatchSize(), parallel, cmp.Or(windowOf(br, s), subscription.MaxBatch))
}

// send implements Sender. The goroutine of a batch's first event waits for more events, and then calls the app for the
// whole batch. The other goroutines only wait for their results.
func (q *batcher) send(ctx context.Context, s *subscription.Subscription, path string, e Arrival) error {
	item := &entry{id: uuid.NewString(), event: e}
	key := batchKey{path, e.Topic, sessiondelivery.Session(ctx), e.source}
	b, first := q.add(s, key, item)
	if !first {
		select {
		case <-b.done:
			return item.result
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	select {
	case <-b.full:
	case <-time.After(b.wait):
	case <-ctx.Done():
	}
	if b.after != nil {
		select {
		case <-b.after:
		case <-ctx.Done():
		}
	}
	q.mu.Lock()
	if q.pending[key] == b {
		delete(q.pending, key)
	}
	q.mu.Unlock()
	defer close(b.done)
	slices.SortFunc(b.entries, func(x, y *entry) int { return cmp.Compare(x.event.number, y.event.number) })
	if err := q.call(ctx, s, path, b.entries); err != nil {
		for _, item := range b.entries {
			item.result = err
		}
	}
	return item.result
}

// add puts the event into the pending batch with the key. first says that the event has
// begun a new batch.
func (q *batcher) add(s *subscription.Subscription, key batchKey, e *entry) (b *batch, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b = q.pending[key]
	if b == nil {
		b = newBatch(s, key.source)
		q.pending[key] = b
		first = true
	}
	b.entries = append(b.entries, e)
	if key.source != nil {
		q.markArrived(e.event)
	} else if len(b.entries) >= q.maxSize {
		q.flush(key)
	}
	return b, first
}

// newBatch returns an empty batch. The caller holds the batcher's lock.
func newBatch(s *subscription.Subscription, source *broker.DriverBatch) *batch {
	b := &batch{full: make(chan struct{}), done: make(chan struct{}), wait: s.BatchWait()}
	if source != nil {
		b.after = source.LastDone
		source.LastDone = b.done
	}
	switch {
	case s.OrderedBy != nil:
		b.wait = min(b.wait, orderedWait)
	case source != nil && len(source.Missing) > 0: // the missing events are on their way, so a short wait would only split the batch
		b.wait = max(b.wait, subscription.DefaultWait)
	}
	return b
}

// stopWaitingFor tells the batcher not to expect an event of a driver's batch. Otherwise an event that expires, or goes
// to an actor, would hold up the rest of that batch.
func (q *batcher) stopWaitingFor(e Arrival) {
	if e.source == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.markArrived(e)
}

// markArrived removes the event from the missing events of its driver's batch. When no event is missing any more, the
// pending requests of that batch are sent. The caller holds the lock.
func (q *batcher) markArrived(e Arrival) {
	missing := e.source.Missing
	last := len(missing) == 1 && missing[e.Message]
	delete(missing, e.Message)
	if !last {
		return
	}
	for key := range q.pending {
		if key.source == e.source {
			q.flush(key)
		}
	}
}

// flush lets a batch go to the app without waiting for more events. The caller holds the lock.
func (q *batcher) flush(key batchKey) {
	close(q.pending[key].full)
	delete(q.pending, key)
}
