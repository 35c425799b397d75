package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// deadLetter publishes the message to the dead-letter topic, or drops it if the broker will never accept it there. It
// retries until one of these happens, and fails only if ctx ends or the driver takes the event back.
func (e *event) deadLetter(ctx context.Context, s *subscription.Subscription, reason error) error {
	c := e.consumer
	if e.lastTraceParent == "" { // no attempt has a span that shows the failure
		e.lastTraceParent = c.report.TraceFailure(ctx, c.topic, e.Trace, reason)
	}
	retrying, cancel := context.WithCancel(ctx)
	defer cancel()
	if h := broker.HandlerOf(e.delivery); h != nil {
		defer context.AfterFunc(h.Ctx, cancel)()
	}
	policy := resiliency.Persistent
	policy.Retryable = func(err error) bool { return !broker.IsRefusedDeadLetter(err) }
	policy.OnRetry = func(err error, _ time.Duration) {
		c.report.Log.Error("cannot publish to the dead-letter topic; trying again", "component", c.broker.Name, "topic", s.DeadLetterTopic, "error", err)
		e.recordFailure(fmt.Errorf("cannot publish the event to the dead-letter topic %s: %w", s.DeadLetterTopic, err))
	}
	data := e.deadLetterData(s)
	err := outbound.Do(retrying, &outbound.Target{Retry: policy}, 0, func(context.Context) error {
		// A running attempt is not canceled with the retries, because the app would otherwise get the event again after each
		// rebalance.
		return c.broker.SendDeadLetter(ctx, &contrib.PublishRequest{
			Data: data, Topic: s.DeadLetterTopic, Metadata: e.withOrigin(reason), ContentType: e.Message.ContentType,
		})
	})
	switch {
	case err == nil:
		e.log(slog.LevelWarn, "event moved to the dead-letter topic "+s.DeadLetterTopic, "reason", reason)
		c.report.Metrics.DeadLetter(c.broker.Name, c.topic)
	case broker.IsRefusedDeadLetter(err):
		// err comes first, because it has the reason of the drop.
		e.reportDrop(ctx, fmt.Errorf("the dead-letter topic %s does not accept the event: %w; it has failed with: %w", s.DeadLetterTopic, err, reason))
		return nil
	}
	return err
}

// deadLetterData returns the message for the dead-letter topic. For a broker that ignores known IDs, the name of that
// topic is appended to the ID of a CloudEvent.
func (e *event) deadLetterData(s *subscription.Subscription) []byte {
	data := e.Message.Data
	if !e.consumer.broker.IgnoresKnownIDs || s.Raw {
		return data
	}
	id := e.ID()
	if id == "" || e.Text(contrib.SpecVersionField) == "" {
		return data
	}
	return envelope.WithID(data, id+"-"+s.DeadLetterTopic)
}

// withOrigin returns the metadata for the event's dead letter. Brokers without an Inspector may give metadata a
// meaning, or limit it, so they get only what the event had.
func (e *event) withOrigin(reason error) map[string]string {
	c := e.consumer
	if _, ok := c.broker.PubSub.(broker.Inspector); !ok {
		return e.Message.Metadata
	}
	o := envelope.Origin{
		AppID: c.broker.AppID, Consumer: c.broker.ConsumerID, Subscribed: c.topic, Topic: e.Topic,
		Reason: reason.Error(), Answer: responseOf(reason), TraceParent: e.lastTraceParent, Delivery: e.delivery.ID,
	}
	return o.AddTo(e.Message.Metadata)
}
