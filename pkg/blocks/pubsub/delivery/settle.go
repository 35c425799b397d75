package delivery

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
)

// outcome is how the delivery of an event ends. The zero value leaves the event unacknowledged, for the broker to
// redeliver.
type outcome struct {
	// action says how the event is finished: accept, discard, drop, deadLetter or reject. It is never a kind of retry.
	action action
	// cause is why the event was not handled.
	cause error
	// subscription is the one whose dead-letter topic gets the event.
	subscription *subscription.Subscription
}

// These constants are the statuses with which the metrics count a received event.
const (
	statusSuccess = "success"
	statusRetry   = "retry"
	statusDrop    = "drop"
)

// settle is the only function that acknowledges an event. An unhandled event is first reported as dropped, or published
// as a dead letter, so that no event disappears without a sign. start is when the delivery began.
func (e *event) settle(ctx context.Context, o outcome, start time.Time) {
	c := e.consumer
	status := statusDrop
	acknowledge := e.delivery.Acknowledge
	switch o.action {
	case accept:
		status = statusSuccess
	case discard:
		e.log(slog.LevelDebug, "event discarded by the reset of a test")
	case drop:
		e.reportDrop(ctx, o.cause)
	case reject:
		e.log(slog.LevelWarn, "event rejected: the broker moves it to its dead-letter queue, or drops it if there is none", e.failureAttributes("error", o.cause)...)
		c.report.Metrics.DeadLetter(c.broker.Name, c.topic)
		acknowledge = e.delivery.Reject
	case deadLetter:
		if err := e.deadLetter(ctx, o.subscription, o.cause); err != nil {
			status = statusRetry
		}
	default:
		status = statusRetry
	}
	c.report.Metrics.Receive(c.broker.Name, c.topic, status, start)
	if status == statusRetry {
		return
	}
	e.settled = true
	e.recordSettled()
	if err := acknowledge(); err != nil {
		e.warn("cannot acknowledge an event, which will arrive again", "error", c.broker.Secrets.Err(err))
	}
}

func (e *event) reportDrop(ctx context.Context, cause error) {
	c := e.consumer
	parent := envelope.Trace{Parent: cmp.Or(e.lastTraceParent, e.Trace.Parent), State: e.Trace.State}
	e.rememberDrop(cause)
	c.report.Drop(ctx, c.topicName(), e.ID(), parent, cause, responseText(cause))
}
