package broker

import (
	"context"
	"iter"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
)

// Receiver is implemented by drivers from which the block pulls events. The block then does not call
// Subscribe.
type Receiver interface {
	// Receive subscribes to a topic. The events end with the context, or with an error, after which the
	// block subscribes again. If ordered is true, they come in their order, those first that were
	// delivered before and are not acknowledged. The block calls end when it has stopped reading, and
	// will settle no event any more. end hands all other events back to the broker.
	// req.BulkSubscribeConfig is zero unless the subscription is a bulk one.
	Receive(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (events iter.Seq2[*Delivery, error], end func(), err error)
}

// Ordered is implemented by drivers whose Subscribe does not keep the order of events, and that are no
// Receiver.
type Ordered interface {
	// Events subscribes to a topic, and returns its events in their order, those first that were delivered before
	// and are not acknowledged. They end with the context, or with an error, after which the block subscribes
	// again. The block calls end when it will settle no event any more. end hands the others back to the broker.
	Events(ctx context.Context, topic string) (events iter.Seq2[*Delivery, error], end func(), err error)
}

// Delivery is an event that the block settles with Acknowledge, Postpone or Reject. It may do so at any time and
// from any goroutine. No other instance of the app gets the event until then.
type Delivery struct {
	*contrib.NewMessage
	// Acknowledge tells the broker that the event is done.
	Acknowledge func() error
	// Postpone hands the event back to the broker, which delivers it again after the delay. After an
	// error, the block still has the event. It is nil if the driver's Redelivery is Never.
	Postpone func(delay time.Duration) error
	// Reject is not nil if the user wants the broker to give an event up after its declared retries. The block then calls
	// it instead of Acknowledge. The broker moves the event to a dead-letter queue of its own, or drops it.
	Reject func() error
	// Failures is how often the event was postponed before.
	Failures int
	// ID is the same for all deliveries of the event. It may be empty.
	ID string

	// handler is set if the driver waits in a handler for the event.
	handler *handlerCall
	// source is set if the driver has passed the event on in a batch.
	source *DriverBatch
}

// Unsettler is implemented by drivers that know what is on its way to the app. Without it, "dapr test" waits only for
// the events that have reached the sidecar.
type Unsettler interface {
	// Unsettled returns how many events of a subscribed topic the app has not acknowledged. They include each event
	// whose Publish has returned, in any process. It may block until ctx ends.
	Unsettled(ctx context.Context, topic string) (int, error)
}

// HandlerOf returns the call in which the driver waits for the event, or nil. A method would become part of the public API.
func HandlerOf(d *Delivery) *handlerCall { return d.handler }

// BatchOf returns the batch in which the driver has passed the event on, or nil.
func BatchOf(d *Delivery) *DriverBatch { return d.source }
