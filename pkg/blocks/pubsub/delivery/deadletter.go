package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// deadLetter publishes the message to the dead-letter topic, and retries until the broker accepts the message. A
// message that the broker will never accept, such as one that is too large, is reported as dropped. An error means that
// ctx has ended, or that the driver has canceled the delivery.
func (e *event) deadLetter(ctx context.Context, s *subscription.Subscription, reason error) error {
	c := e.consumer
	if e.lastTraceParent == "" {
		// No attempt has created a span, as when the event has expired, so a new span shows the failure in the trace.
		e.lastTraceParent = c.report.TraceFailure(ctx, c.topic, e.Trace, reason)
	}
	retrying, cancel := context.WithCancel(ctx)
	defer cancel()
	if h := e.delivery.Handler(); h != nil {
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
		// When the driver cancels the delivery, the retries end, but a running publish of the dead letter goes on under
		// ctx. Otherwise each rebalance of Kafka could cancel the publish, and the app would get the event again.
		return c.broker.SendDeadLetter(ctx, &contrib.PublishRequest{
			Data: data, Topic: s.DeadLetterTopic, Metadata: e.withOrigin(reason), ContentType: e.Message.ContentType,
		})
	})
	switch {
	case err == nil:
		e.log(slog.LevelWarn, "event moved to the dead-letter topic "+s.DeadLetterTopic, e.failureAttributes("reason", reason)...)
		c.report.Metrics.DeadLetter(c.broker.Name, c.topic)
	case broker.IsRefusedDeadLetter(err):
		// The broker's refusal is wrapped before the event's original failure, because the first reason in the error
		// chain is reported as the reason for the drop.
		e.reportDrop(ctx, fmt.Errorf("the dead-letter topic %s does not accept the event: %w; it has failed with: %w", s.DeadLetterTopic, err, reason))
		return nil
	}
	return err
}

// deadLetterData returns the payload for the dead-letter topic. If the broker deduplicates CloudEvents by ID, the name
// of that topic is appended to the ID: "7" becomes "7-dead" in the topic "dead". The app can then publish the dead
// letter to the original topic again, and the broker does not discard it as a duplicate.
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

// withOrigin returns the metadata for the event's dead letter: the event's own metadata, plus the subscription in which
// the event failed and the reason. Nothing is added unless the driver can list stored messages (broker.Inspector),
// because other brokers may interpret or limit metadata.
func (e *event) withOrigin(reason error) map[string]string {
	c := e.consumer
	if _, ok := c.broker.PubSub.(broker.Inspector); !ok {
		return e.Message.Metadata
	}
	o := envelope.Origin{
		AppID: c.broker.AppID, Consumer: c.broker.ConsumerID, Subscribed: c.topic, Topic: e.Topic,
		Reason: c.report.Symptoms.Hide(reason.Error()), Answer: c.responseToStore(reason), Attempts: e.attempts,
		TraceParent: e.lastTraceParent, Delivery: e.delivery.ID,
	}
	return o.AddTo(e.Message.Metadata)
}
