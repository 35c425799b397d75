package rabbitmq

import (
	"context"
	"errors"
	"fmt"

	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"
)

// The server discards a message for a topic without queues. So a dead letter for such a topic waits in a queue that is
// not bound, and the topic's next subscriber, of any app, publishes it again.

// unroutedQueue returns the name of that queue. Its messages are unchanged.
func unroutedQueue(topic string) string { return derive(topic, ".unrouted-") }

// PublishDeadLetter is Publish without the options in the metadata, such as the time to live and the routing key. They
// were meant for the event's first topic.
func (d *driver) PublishDeadLetter(ctx context.Context, req *contrib.PublishRequest) error {
	letter := d.newOutgoing(req.Data, nil, req.Metadata)
	letter.mandatory = true
	err := d.publishOne(ctx, req.Topic, letter)
	if !errors.Is(err, errUnrouted) {
		return err
	}
	queue := unroutedQueue(req.Topic)
	err = d.declareUnrouted(ctx, req.Topic)
	if err == nil {
		err = d.mover.store(ctx, queue, letter.Publishing)
	}
	if err != nil {
		d.unrouted.Delete(req.Topic)
		return fmt.Errorf("%w, and the queue %s cannot keep the dead letter: subscribe to the topic, or let the account declare that queue: %w", errUnrouted, queue, err)
	}
	return nil
}

// declareUnrouted declares the topic's unroutedQueue, unless that was done before.
func (d *driver) declareUnrouted(ctx context.Context, topic string) error {
	if _, declared := d.unrouted.Load(topic); declared || d.QueueDeclareMode == passiveMode {
		return nil
	}
	queue := unroutedQueue(topic)
	form := queueForm{durable: true, args: amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeClassic}}
	if _, err := d.publishing.declareQueue(ctx, queue, form); err != nil {
		return err
	}
	if _, declared := d.unrouted.Swap(topic, nil); !declared {
		d.log.Warnf("nobody subscribes to the dead-letter topic %s, so its events wait for a subscriber in the queue %s", topic, queue)
	}
	return nil
}

// routeDeadLetters publishes the dead letters that have waited for a subscriber of the topic. After a failure, the rest
// wait for the next session.
func (s *session) routeDeadLetters(ctx context.Context) {
	queue := unroutedQueue(s.topic)
	err := s.publishing.once(ctx, func(c channel) error {
		for ctx.Err() == nil {
			m, found, err := c.Get(queue, false)
			if !found {
				return err
			}
			letter := &outgoing{Publishing: (&incoming{Delivery: m}).clone(), mandatory: true}
			if err := s.publishOne(ctx, s.topic, letter); err != nil {
				return err
			}
			if err := m.Ack(false); err != nil {
				return err
			}
		}
		return nil
	})
	// Most topics have no such queue, and the account may be restricted to its own queues.
	isUsual := hasCode(err, amqp.NotFound) || hasCode(err, amqp.AccessRefused) || errors.Is(err, amqp.ErrClosed)
	if err != nil && !isUsual && ctx.Err() == nil {
		s.log.Warnf("cannot publish the dead letters that wait in the queue %s: %v", queue, err)
	}
}
