package delivery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
)

// orderedWait is how long a batch of an ordered subscription waits for more events. The wait is short, because the next
// event with the same key comes only after the app's response.
const orderedWait = 5 * time.Millisecond

// serialWait is how long a batch waits for more events of a serial broker. Only events that have arrived together, as from
// several partitions, can join it.
const serialWait = time.Millisecond

// memoryCheck is how often a batch checks whether the events that it awaits lack memory.
const memoryCheck = 50 * time.Millisecond

// batcher collects the events of a bulk subscription, and passes several to the app in one request.
type batcher struct {
	call func(ctx context.Context, s *subscription.Subscription, path string, entries []*entry) error
	// maxSize is how many events a batch can have. maxSize never exceeds the number of events that the sidecar can hold
	// unacknowledged, because a larger batch would never fill. The limit does not apply to events that the driver
	// already delivers as a batch. mu guards the field.
	maxSize int
	// serial says that the broker may send the next event only after the app's response.
	serial bool

	mu      sync.Mutex
	pending map[batchKey]*batch
}

// batchKey groups events for bulk delivery: only events with equal keys reach the app in one request.
type batchKey struct {
	path, topic string
	// session is the "dapr run --join" session that gets the events, or nil for the sidecar's own app.
	session *join.Session
	// source is the batch in which the driver delivered the events, or nil if they arrived one by one.
	source *broker.DriverBatch
}

// batch is a list of events for one call of the app.
type batch struct {
	entries []*entry
	full    chan struct{}
	// done is closed when the call of the app has ended, and each event of the batch has its result.
	done chan struct{}
	// wait is how long the batch waits for more events.
	wait time.Duration
	// after keeps the order when a batch from the broker is split into several requests to the app. It is closed when the
	// previous request is done, and is nil for the first request.
	after <-chan struct{}
}

// entry is an event in a batch.
type entry struct {
	// id is the entryId in the bulk request. The ID is unique among all batches, because SDKs use it as the event's ID
	// if the payload is raw.
	id     string
	event  Arrival
	result error
}

func (a *appCaller) newBatcher(br *broker.Broker, s *subscription.Subscription) *batcher {
	q := &batcher{call: a.callHTTP, serial: br.IsSerial(s.Metadata), pending: make(map[batchKey]*batch)}
	q.resize(br, s)
	if !a.app.Protocol().IsHTTP() {
		q.call = a.callGRPC
	}
	return q
}

// resize recomputes the maximum size of a batch, which cannot exceed the number of events in flight. For example, if
// maxMessagesCount is 100 but the user has limited the concurrency to 10, a batch has at most 10 events.
func (q *batcher) resize(br *broker.Broker, s *subscription.Subscription) {
	q.mu.Lock()
	defer q.mu.Unlock()
	parallel, _ := slotBounds(br, s)
	q.maxSize = min(s.BatchSize(), parallel, cmp.Or(windowOf(br, s), subscription.MaxBatch))
}

// send adds the event to a batch, and returns the app's result for that event. The goroutine of a batch's first event
// waits for more events, and then calls the app for the whole batch. The other goroutines only wait for their results.
// send implements Sender.
func (q *batcher) send(ctx context.Context, s *subscription.Subscription, path string, e Arrival) error {
	item := &entry{id: uuid.NewString(), event: e}
	key := batchKey{path, e.Topic, join.SessionOf(ctx), e.source}
	b, first := q.add(s, key, item)
	if !first {
		select {
		case <-b.done:
			return item.result
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	b.awaitEntries(ctx)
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

// awaitEntries returns when the batch is full or has waited long enough, or when further events have no room in memory.
func (b *batch) awaitEntries(ctx context.Context) {
	account := eventmemory.Of(ctx)
	var check <-chan time.Time
	if account != nil {
		check = time.Tick(memoryCheck)
	}
	timeout := time.After(b.wait)
	for {
		select {
		case <-check:
			if !account.IsWaiting() {
				continue
			}
		case <-b.full:
		case <-timeout:
		case <-ctx.Done():
		}
		return
	}
}

// add puts the event into the pending batch with the key. first says that the event has
// begun a new batch.
func (q *batcher) add(s *subscription.Subscription, key batchKey, e *entry) (b *batch, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b = q.pending[key]
	if b == nil {
		b = q.newBatch(s, key.source)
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
func (q *batcher) newBatch(s *subscription.Subscription, source *broker.DriverBatch) *batch {
	b := &batch{full: make(chan struct{}), done: make(chan struct{}), wait: s.BatchWait()}
	if source != nil {
		b.after = source.LastDone
		source.LastDone = b.done
	}
	switch {
	case q.serial && source == nil:
		b.wait = min(b.wait, serialWait)
	case s.OrderedBy != nil:
		b.wait = min(b.wait, orderedWait)
	case source != nil && len(source.Missing) > 0:
		// The driver has delivered more events in the same batch, and they will reach the batcher soon. A short wait
		// would split that batch into several requests to the app.
		b.wait = max(b.wait, subscription.DefaultWait)
	}
	return b
}

// stopWaitingFor tells the batcher that the event will join no bulk request. When a driver delivers events as a batch,
// the request to the app waits for all of them, so an event that expires or goes to an actor would delay the rest.
func (q *batcher) stopWaitingFor(e Arrival) {
	if e.source == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.markArrived(e)
}

// markArrived records that the batcher no longer waits for this event of a batch that the driver has delivered. After
// the last event of that batch, the collected events are sent to the app. The caller holds the lock.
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
