package broker

import (
	"context"
	"iter"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
)

// Receiver is implemented by pull-based drivers. The sidecar reads their events from an iterator, and does not call
// their Subscribe.
type Receiver interface {
	// Receive subscribes to a topic, and returns an iterator over its events. The iteration stops when ctx ends, or
	// with an error, after which the sidecar subscribes again. If ordered is set, the events come in the order of the
	// topic, starting with those that were delivered but not acknowledged.
	//
	// The sidecar calls end when it will read and acknowledge no more events. end hands the unacknowledged events back
	// to the broker. req.BulkSubscribeConfig is zero except for a bulk subscription.
	Receive(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (events iter.Seq2[*Delivery, error], end func(), err error)
}

// Ordered lets a push-based driver serve subscriptions with orderedBy, although its Subscribe does not keep events in
// order. A driver that implements Receiver does not need this interface.
type Ordered interface {
	// Events subscribes to a topic, and iterates over its events in order, starting with the unacknowledged ones. As
	// with Receiver.Receive, the iteration stops with ctx or an error, and end hands unacknowledged events back.
	Events(ctx context.Context, topic string) (events iter.Seq2[*Delivery, error], end func(), err error)
}

// Tail reads a topic for one replica, without a consumer group. Only the Tail knows its position. It may implement
// Unsettler, and then counts the events that it has not passed on.
type Tail interface {
	// Receive returns the events in the order of the topic, until ctx ends or an error occurs. The first successful call
	// begins after the newest event. A later call, which follows the end of the last, continues after the last event that
	// was passed on, or logs that events may be missing. Soon after end, or a crash, the broker keeps nothing for the Tail.
	// An app that takes no events for a long time misses none.
	//
	// The sidecar keeps each event until the app is done with it, so a Delivery needs only its message and ID. The events
	// of Pull and PullBatches are an exception: the driver delivers those again until they are acknowledged.
	Receive(ctx context.Context) (events iter.Seq2[*Delivery, error], end func(), err error)
}

// Delivery is an event that the sidecar has received from a broker. The sidecar settles the event by calling
// Acknowledge, Postpone or Reject, at any time and from any goroutine. Until then, no other instance of the app gets
// the event.
type Delivery struct {
	*contrib.NewMessage
	// Acknowledge tells the broker that the event is done.
	Acknowledge func() error
	// Postpone hands the event back to the broker, which delivers it again after the delay. If Postpone fails, the
	// sidecar remains responsible for the event. Postpone is nil if the driver's Redelivery is Never.
	Postpone func(delay time.Duration) error
	// Reject tells the broker to drop the event, or to move it to the broker's own dead-letter queue. The sidecar calls
	// Reject in place of Acknowledge once the declared retries are exhausted. Reject is nil unless the component is
	// configured not to requeue failed events, such as RabbitMQ without requeueInFailure.
	Reject func() error
	// Failures counts the event's earlier deliveries that went back to the broker unacknowledged, usually because the app
	// failed. It is 0 on the first delivery, and reliable only if the driver's Redelivery is Counted.
	Failures int
	// ID is the broker's ID of the message, which stays the same when the event is redelivered. It may be empty.
	ID string

	// handler is the callback invocation by which a push-based driver has delivered the event. That invocation blocks
	// until the event is acknowledged or handed back. handler is nil if the sidecar has fetched the event itself.
	handler *HandlerCall
	// source is the batch in which the driver has delivered the event, or nil if the event came alone.
	source *DriverBatch
}

// Trimmer is implemented by drivers whose broker keeps acknowledged events as a history for later subscribers.
type Trimmer interface {
	// ReceiveAndTrim is an unordered Receiver.Receive for an internal topic, whose past no later subscriber needs. It
	// removes all events that all current subscribers have acknowledged.
	ReceiveAndTrim(ctx context.Context, req contrib.SubscribeRequest) (events iter.Seq2[*Delivery, error], end func(), err error)
}

// Unsettler is implemented by drivers that can count a subscription's unacknowledged events, including those still in
// the broker. "dapr test" uses the count to wait until the app is idle. With other drivers, "dapr test" waits only for
// the events that have reached the sidecar.
type Unsettler interface {
	// Unsettled returns how many events of a subscribed topic the app has not acknowledged. The count includes each
	// event whose Publish has returned, in any process. Unsettled may block until ctx ends.
	Unsettled(ctx context.Context, topic string) (int, error)
}

// Handler returns the blocked callback invocation by which a push-based driver has delivered the event, or nil.
func (d *Delivery) Handler() *HandlerCall { return d.handler }

// Batch returns the batch in which the driver has passed the event on, or nil.
func (d *Delivery) Batch() *DriverBatch { return d.source }
