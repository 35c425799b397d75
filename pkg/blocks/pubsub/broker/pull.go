package broker

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// HandlerCall is one call that a push-based driver makes to the subscription's handler. The call blocks until the
// sidecar acknowledges the event or hands it back for redelivery.
type HandlerCall struct {
	Ctx    context.Context //nolint:containedctx // the driver ends the context to take the event back
	result chan error
}

// delivery wraps a message that the driver has pushed to a handler, which is now blocked. Acknowledging the Delivery
// makes that handler return nil to the driver, and postponing it makes the handler return ErrPostponed.
func (h *HandlerCall) delivery(m *contrib.NewMessage, acknowledged *component.Events) *Delivery {
	return &Delivery{
		NewMessage: m,
		handler:    h,
		Acknowledge: func() error {
			return acknowledged.Process(func() error {
				h.finish(nil)
				return nil
			})
		},
		Postpone: func(time.Duration) error {
			h.finish(ErrPostponed)
			return nil
		},
	}
}

// finish unblocks the driver's call of the subscription handler, which returns err. Only the first result counts.
func (h *HandlerCall) finish(err error) {
	select {
	case h.result <- err:
	default:
	}
}

// FinishIfCanceled unblocks the driver's call of the subscription handler if the driver has canceled that call, as in a
// rebalance of Kafka.
func (h *HandlerCall) FinishIfCanceled() {
	if err := h.Ctx.Err(); err != nil {
		h.finish(err)
	}
}

// ErrPostponed is the error that the subscription handler returns to a push-based driver, so that the driver delivers a
// failed event again.
var ErrPostponed = errors.New("the event has failed")

// Pull turns a push-based subscription, such as contrib.PubSub.Subscribe, into the iterator that Receiver.Receive
// returns. Each call of the handler blocks until its event is acknowledged or handed back. Once subscribe has
// succeeded, its context outlives ctx and is canceled only by end, because many drivers cannot acknowledge an event
// after that cancellation.
func Pull(ctx context.Context, subscribe func(context.Context, contrib.Handler) error) (events iter.Seq2[*Delivery, error], end func(), err error) {
	return pull(ctx, func(p *puller) error { return subscribe(p.subscribed, p.handle) })
}

// PullBatches turns a push-based bulk subscription, such as contrib.BulkSubscriber.BulkSubscribe, into an iterator,
// with the same rules as Pull. The events of one call of the handler reach a bulk subscription together and in their
// order. The handler returns a result for each entry, in that order, and the first error among them.
func PullBatches(ctx context.Context, subscribe func(context.Context, contrib.BulkHandler) error) (events iter.Seq2[*Delivery, error], end func(), err error) {
	return pull(ctx, func(p *puller) error { return subscribe(p.subscribed, p.handleBatch) })
}

// puller adapts a driver that pushes events into a callback, so that the sidecar can read the events from a channel.
type puller struct {
	subscribed   context.Context //nolint:containedctx // the context ends with the subscription at the driver
	deliveries   chan *Delivery
	acknowledged component.Events
	// offering is held while the events of one batch are sent to the channel, so that batches do not interleave. If the
	// sidecar had room for 100 events and two batches of 100 interleaved, each batch could get 50 events in and then
	// wait for its other 50.
	offering sync.Mutex
}

func pull(ctx context.Context, subscribe func(*puller) error) (events iter.Seq2[*Delivery, error], end func(), err error) {
	subscribed, unsubscribe := context.WithCancel(context.WithoutCancel(ctx))
	p := &puller{subscribed: subscribed, deliveries: make(chan *Delivery)}
	stopWatching := context.AfterFunc(ctx, unsubscribe)
	err = subscribe(p)
	stopWatching()
	if err != nil {
		unsubscribe()
		return nil, nil, err
	}
	end = func() {
		p.acknowledged.End()
		unsubscribe()
	}
	return Channel(ctx, p.deliveries, nil), end, nil
}

func (p *puller) handle(driver context.Context, m *contrib.NewMessage) error {
	return p.await(p.offer(driver, m, nil))
}

func (p *puller) handleBatch(driver context.Context, bulk *contrib.BulkMessage) (results []contrib.BulkSubscribeResponseEntry, err error) {
	messages := make([]*contrib.NewMessage, len(bulk.Entries))
	for i, e := range bulk.Entries {
		messages[i] = &contrib.NewMessage{Topic: bulk.Topic, Data: e.Event, Metadata: e.Metadata, ContentType: protofield.Optional(e.ContentType)}
	}
	source := newDriverBatch(messages)
	calls := make([]*HandlerCall, len(messages))
	p.offering.Lock()
	for i, m := range messages {
		calls[i] = p.offer(driver, m, source)
	}
	p.offering.Unlock()
	for i, call := range calls {
		result := p.await(call)
		results = append(results, contrib.BulkSubscribeResponseEntry{EntryId: bulk.Entries[i].EntryId, Error: result})
		err = cmp.Or(err, result)
	}
	return results, err
}

// offer passes a message from the driver's handler to the sidecar, and blocks until the sidecar reads it. If the driver
// cancels or the subscription ends first, the returned call is already finished, with the context's error.
func (p *puller) offer(driver context.Context, m *contrib.NewMessage, source *DriverBatch) *HandlerCall {
	call := &HandlerCall{Ctx: driver, result: make(chan error, 1)}
	d := call.delivery(m, &p.acknowledged)
	d.source = source
	select {
	case p.deliveries <- d:
	case <-driver.Done():
		call.finish(driver.Err())
	case <-p.subscribed.Done():
		call.finish(p.subscribed.Err())
	}
	return call
}

// await blocks until the call's event is acknowledged or handed back, or the subscription ends. It returns the result
// for the driver.
func (p *puller) await(call *HandlerCall) error {
	select {
	case err := <-call.result:
		return err
	case <-p.subscribed.Done():
		call.finish(p.subscribed.Err()) // has no effect if the event is already acknowledged or handed back
		return <-call.result
	}
}

// Channel turns a channel of deliveries into the iterator that Receiver.Receive returns. The iteration stops when ctx
// ends, or after yielding the first error from the channel failed, which may be nil.
func Channel(ctx context.Context, deliveries <-chan *Delivery, failed <-chan error) iter.Seq2[*Delivery, error] {
	return func(yield func(*Delivery, error) bool) {
		for ctx.Err() == nil {
			select {
			case d := <-deliveries:
				if !yield(d, nil) {
					return
				}
			case err := <-failed:
				yield(nil, err)
				return
			case <-ctx.Done():
			}
		}
	}
}

// DriverBatch tracks events that a driver has delivered together, such as from one Kafka partition. A bulk request to
// the app never mixes these events with others. The fields are guarded by the lock of the batcher in package delivery,
// which assembles those requests.
type DriverBatch struct {
	// Missing holds the messages of the driver's batch that have yet to be added to a bulk request to the app. The
	// request is sent as soon as this set is empty.
	Missing map[*contrib.NewMessage]bool
	// LastDone is closed when the batch's latest request to the app is done, and is nil before the first request. Routes
	// and retries can split a batch into several requests, which must not overlap.
	LastDone <-chan struct{}
}

func newDriverBatch(messages []*contrib.NewMessage) *DriverBatch {
	source := &DriverBatch{Missing: make(map[*contrib.NewMessage]bool, len(messages))}
	for _, m := range messages {
		source.Missing[m] = true
	}
	return source
}
