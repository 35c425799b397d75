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
	// Receive subscribes to a topic. The events end with ctx, or with an error, after which the block subscribes again.
	// With ordered, the events come in the order of the topic, starting with those that were delivered but not
	// acknowledged.
	//
	// The block calls end when it will read and settle no more events. end hands the unsettled events back to the
	// broker. req.BulkSubscribeConfig is zero except for a bulk subscription.
	Receive(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (events iter.Seq2[*Delivery, error], end func(), err error)
}

// Ordered is implemented by drivers whose Subscribe does not keep the order of events, and that are no
// Receiver.
type Ordered interface {
	// Events is Receiver.Receive for an ordered subscription, with the same rules for the events and for end.
	Events(ctx context.Context, topic string) (events iter.Seq2[*Delivery, error], end func(), err error)
}

// Delivery is an event that the block settles with Acknowledge, Postpone or Reject, at any time and from any goroutine.
// Until then, no other instance of the app gets the event.
type Delivery struct {
	*contrib.NewMessage
	// Acknowledge tells the broker that the event is done.
	Acknowledge func() error
	// Postpone hands the event back to the broker, which delivers it again after the delay. After an
	// error, the block still has the event. It is nil if the driver's Redelivery is Never.
	Postpone func(delay time.Duration) error
	// Reject is set if the user wants the broker to give an event up after the declared retries. The block then calls
	// Reject in place of Acknowledge, and the broker drops the event or moves the event to its own dead-letter queue.
	Reject func() error
	// Failures counts the event's earlier deliveries that went back to the broker unacknowledged, usually because the app
	// failed. It is 0 on the first delivery, and reliable only if the driver's Redelivery is Counted.
	Failures int
	// ID is the same for all deliveries of the event. It may be empty.
	ID string

	// handler is the callback invocation by which a push-based driver has delivered the event. That invocation blocks
	// until the event is acknowledged or handed back. handler is nil if the sidecar has fetched the event itself.
	handler *HandlerCall
	// source is the batch in which the driver has delivered the event, or nil if the event came alone.
	source *DriverBatch
}

// Unsettler is implemented by drivers that know how many events are on their way to the app. With other drivers, "dapr
// test" waits only for the events that have reached the sidecar.
type Unsettler interface {
	// Unsettled returns how many events of a subscribed topic the app has not acknowledged. The count includes each
	// event whose Publish has returned, in any process. Unsettled may block until ctx ends.
	Unsettled(ctx context.Context, topic string) (int, error)
}

// HandlerOf returns the blocked callback invocation by which a push-based driver has delivered the event, or nil. It is a
// function because a method of Delivery would become public API.
func HandlerOf(d *Delivery) *HandlerCall { return d.handler }

// BatchOf returns the batch in which the driver has passed the event on, or nil.
func BatchOf(d *Delivery) *DriverBatch { return d.source }
