package pubsub

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// outcome is how the delivery of an event ends. The zero value leaves the event with the broker.
type outcome struct {
	// action is accept, discard, drop, deadLetter or reject.
	action action
	// cause is why the event was not handled.
	cause error
	// subscription is the one whose dead-letter topic gets the event.
	subscription *subscription
}

// The results of an event in the metrics.
const (
	statusSuccess = "success"
	statusRetry   = "retry"
	statusDrop    = "drop"
)

// settle is the only function that acknowledges an event. It first reports or dead-letters an unhandled event. start is
// when the delivery began.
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
		e.log(slog.LevelWarn, "event rejected: the broker moves it to its dead-letter queue, or drops it if there is none", "error", o.cause)
		c.block.metrics.deadLetter(c.broker.name, c.topic)
		acknowledge = e.delivery.Reject
	case deadLetter:
		if err := e.deadLetter(ctx, o.subscription, o.cause); err != nil {
			status = statusRetry
		}
	default:
		status = statusRetry
	}
	c.block.metrics.receive(c.broker.name, c.topic, status, start)
	if status == statusRetry {
		return
	}
	e.recordSettled()
	if err := acknowledge(); err != nil {
		e.warn("cannot acknowledge an event, which will arrive again", "error", c.broker.secrets.Err(err))
	}
}

func (e *event) reportDrop(ctx context.Context, cause error) {
	c := e.consumer
	parent := Trace{Parent: cmp.Or(e.lastTraceParent, e.trace.Parent), State: e.trace.State}
	c.block.reportDrop(ctx, topicName{c.broker.name, c.topic}, e.id(), parent, cause)
}

// reportDrop writes the log line, the span and the metric for a dropped event. A cause without a drop reason is the
// error of the last attempt, after the retries were exhausted.
func (b *Block) reportDrop(ctx context.Context, name topicName, id string, parent Trace, cause error) {
	message := "event dropped"
	reason := eventdrop.ReasonOf(cause)
	if reason == "" {
		message = "event dropped after all declared retries"
		reason = eventdrop.RetriesExhausted
	}
	b.metrics.drop(name.pubsub, name.topic, reason, eventdrop.CountOf(cause))
	b.o.Symptoms.Dropped(name.pubsub, name.topic, string(reason), cause)
	b.traceFailure(ctx, name.topic, parent, fmt.Errorf("event dropped (%s): %w", reason, cause), attribute.String("dapr.drop_reason", string(reason)))
	level := slog.LevelDebug
	if b.dropLogLimit.Allow() {
		level = slog.LevelWarn
	}
	b.log.Log(ctx, level, message, "component", name.pubsub, "topic", name.topic, "id", id, "reason", string(reason), "error", cause)
}

// traceFailure records a failed span for an event, and returns its traceparent. That is empty without tracing.
func (b *Block) traceFailure(ctx context.Context, topic string, parent Trace, err error, attributes ...attribute.KeyValue) string {
	if !b.o.Tracer.On() {
		return ""
	}
	attributes = append(attributes, attribute.String("messaging.system", "pubsub"), attribute.String("messaging.destination.name", topic))
	_, link, span := b.o.Tracer.Start(ctx, trace.SpanKindConsumer, "pubsub/"+topic, tracing.Link(parent), attributes...)
	tracing.End(span, err)
	return link.Parent
}
