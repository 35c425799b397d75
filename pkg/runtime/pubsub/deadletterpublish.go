package pubsub

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// deadLetterPublisher is implemented by drivers that can tell whether the broker will ever accept a message.
type deadLetterPublisher interface {
	// PublishDeadLetter replaces Publish for a dead letter. If the broker refuses the message for its size or content,
	// the error has the reason eventdrop.DeadLetterRefused, and the block drops the event. The block retries after any
	// other error, such as that of a missing topic or permission, which an operator can repair.
	PublishDeadLetter(ctx context.Context, req *contrib.PublishRequest) error
}

func isRefusedDeadLetter(err error) bool {
	return eventdrop.ReasonOf(err) == eventdrop.DeadLetterRefused
}

// deadLetter publishes the message to the dead-letter topic, or drops it if the broker will never accept it there. It
// retries until one of these happens, and fails only if ctx ends or the driver takes the event back.
func (e *event) deadLetter(ctx context.Context, s *subscription, reason error) error {
	c := e.consumer
	if e.lastTraceParent == "" { // no attempt has a span that shows the failure
		e.lastTraceParent = c.block.traceFailure(ctx, c.topic, e.trace, reason)
	}
	retrying, cancel := context.WithCancel(ctx)
	defer cancel()
	if h := e.delivery.handler; h != nil {
		defer context.AfterFunc(h.ctx, cancel)()
	}
	policy := resiliency.Persistent
	policy.Retryable = func(err error) bool { return !isRefusedDeadLetter(err) }
	policy.OnRetry = func(err error, _ time.Duration) {
		c.block.log.Error("cannot publish to the dead-letter topic; trying again", "component", c.broker.name, "topic", s.DeadLetterTopic, "error", err)
		e.recordFailure(fmt.Errorf("cannot publish the event to the dead-letter topic %s: %w", s.DeadLetterTopic, err))
	}
	data := e.deadLetterData(s)
	err := outbound.Do(retrying, &outbound.Target{Retry: policy}, 0, func(context.Context) error {
		// A running attempt is not canceled with the retries, because the app would otherwise get the event again after each
		// rebalance.
		return c.block.sendDeadLetter(ctx, c.broker, &contrib.PublishRequest{
			Data: data, Topic: s.DeadLetterTopic, Metadata: e.withOrigin(reason), ContentType: e.message.ContentType,
		})
	})
	switch {
	case err == nil:
		e.log(slog.LevelWarn, "event moved to the dead-letter topic "+s.DeadLetterTopic, "reason", reason)
		c.block.metrics.deadLetter(c.broker.name, c.topic)
	case isRefusedDeadLetter(err):
		// err comes first, because it has the reason of the drop.
		e.reportDrop(ctx, fmt.Errorf("the dead-letter topic %s does not accept the event: %w; it has failed with: %w", s.DeadLetterTopic, err, reason))
		return nil
	}
	return err
}

// sendDeadLetter publishes a dead letter. A declared policy does not retry one that the broker will never accept.
func (b *Block) sendDeadLetter(ctx context.Context, br *broker, req *contrib.PublishRequest) error {
	p := b.newPublication(br, req.Topic)
	target := *p.target
	target.Final = isRefusedDeadLetter
	p.target = &target
	p.address(req)
	publish := br.Publish
	if d, ok := br.PubSub.(deadLetterPublisher); ok {
		publish = d.PublishDeadLetter
	}
	err := p.call(ctx, func(ctx context.Context) error { return publish(ctx, req) })
	p.report(req, err)
	return err
}

// deadLetterData returns the message for the dead-letter topic. For a broker that ignores known IDs, the name of that
// topic is appended to the ID of a CloudEvent.
func (e *event) deadLetterData(s *subscription) []byte {
	data := e.message.Data
	if !e.consumer.broker.IgnoresKnownIDs || s.raw {
		return data
	}
	id := e.id()
	if id == "" || e.text(contrib.SpecVersionField) == "" {
		return data
	}
	return withID(data, id+"-"+s.DeadLetterTopic)
}
