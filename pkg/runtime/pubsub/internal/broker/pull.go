package broker

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/internal/encoding/protofield"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// HandlerCall is one call that a push-based driver makes to the subscription's handler. The call blocks until the event
// is settled.
type HandlerCall struct {
	Ctx    context.Context //nolint:containedctx // the driver ends the context to take the event back
	result chan error
}

// delivery returns the message as a Delivery whose acknowledgment or postponement lets the handler return.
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

// ErrPostponed is what the handler of Pull returns for an event that the driver must deliver again.
var ErrPostponed = errors.New("the event has failed")

// Pull implements Receiver.Receive with a function such as contrib.PubSub.Subscribe. Each call of the
// handler lasts until its event is settled. The context of subscribe is canceled only when end is called, because many
// drivers cannot acknowledge an event after that.
func Pull(ctx context.Context, subscribe func(context.Context, contrib.Handler) error) (events iter.Seq2[*Delivery, error], end func(), err error) {
	return pull(ctx, func(p *puller) error { return subscribe(p.subscribed, p.handle) })
}

// PullBatches is Pull for a function such as contrib.BulkSubscriber.BulkSubscribe. The events of one call of the handler
// reach a bulk subscription together and in their order. The handler returns a result for each entry, in that order, and
// the first error among them.
func PullBatches(ctx context.Context, subscribe func(context.Context, contrib.BulkHandler) error) (events iter.Seq2[*Delivery, error], end func(), err error) {
	return pull(ctx, func(p *puller) error { return subscribe(p.subscribed, p.handleBatch) })
}

// puller adapts a driver that pushes events into a callback, so that the sidecar can read the events from a channel.
type puller struct {
	subscribed   context.Context //nolint:containedctx // the context ends with the subscription at the driver
	deliveries   chan *Delivery
	acknowledged component.Events
	// offering is held while a batch is handed over. If two batches of 100 events interleaved for 100 slots, each batch
	// could get 50 slots and wait for the rest.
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

// offer blocks until the topic's consumer reads the message. If the driver cancels or the subscription ends first, the
// returned call has that error as its result.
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

// await blocks until the call's event is acknowledged or handed back, or the subscription ends. It returns the result for
// the driver.
func (p *puller) await(call *HandlerCall) error {
	select {
	case err := <-call.result:
		return err
	case <-p.subscribed.Done():
		call.finish(p.subscribed.Err()) // an earlier result wins
		return <-call.result
	}
}

// Channel returns the events of a channel for Receiver.Receive. They end with the context, or with the first
// error from failed, which may be nil.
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

// DriverBatch is a batch that a driver has collected, such as from a partition of Kafka. A request to the app never
// mixes these events with others. The lock of the consumer's batcher guards the fields.
type DriverBatch struct {
	// Missing has the batch's messages that are still expected in a bulk request to the app. The request is sent once no
	// message is missing.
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
