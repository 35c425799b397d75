package rabbitmq

import (
	"context"
	"iter"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/eventmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

// tail reads a topic through an exclusive queue, which the server deletes with its consumer or its connection.
type tail struct {
	driver *driver
	req    contrib.SubscribeRequest
	begun  bool
}

// Receive implements pubsub.Tail.
func (t *tail) Receive(ctx context.Context) (events iter.Seq2[*pubsub.Delivery, error], end func(), err error) {
	// The name is new each time, because the server may not have noticed the end of the last connection.
	queue := derive(t.driver.queueName(t.req)+".broadcast-"+uuid.NewString(), "-")
	s := &session{driver: t.driver, topic: t.req.Topic, queue: queue, exclusive: true, memory: eventmemory.Of(ctx)}
	events, end, err = s.receive(ctx, t.req)
	if err != nil {
		return nil, nil, err
	}
	if t.begun {
		s.log.Warnf("this replica may have missed events of the topic %s, because RabbitMQ keeps none while a broadcast subscription is interrupted", s.topic)
	}
	t.begun = true
	return events, end, nil
}

// subscribeExclusively declares the queue of a broadcast, and begins to consume it.
func (s *session) subscribeExclusively(ctx context.Context, req contrib.SubscribeRequest) error {
	args, err := s.queueArgs(req, amqp.QueueTypeClassic)
	if err != nil {
		return err
	}
	if err := s.declareTopic(ctx, s.receiving, s.topic); err != nil {
		return err
	}
	const durable, autoDelete, exclusive = false, true, true
	if _, err := s.channel.QueueDeclare(s.queue, durable, autoDelete, exclusive, false, args); err != nil {
		return err
	}
	// The consumer comes before the binding, which can fail, because the server deletes only a queue that has had one.
	s.fresh, err = s.openFeed(s.queue, s.prefetch(req), !s.prefetchChosen)
	if err != nil {
		return err
	}
	return s.bind(req)
}
