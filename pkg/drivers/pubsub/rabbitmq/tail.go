package rabbitmq

import (
	"context"
	"iter"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
)

// tail reads a topic through an exclusive queue, which the server deletes with its connection.
//
// It is no auto-delete queue, because that would end with its channel. For example, a handler is stuck for longer than
// the server's consumer_timeout, and the server closes the channel over the prefetched events. The next session
// continues with the same queue. After any other end, the tail deletes the queue.
type tail struct {
	driver *driver
	req    contrib.SubscribeRequest
	begun  bool
	// kept is the queue that a consumer timeout has left, or nil.
	kept *keptQueue
}

// keptQueue is an exclusive queue between two sessions.
type keptQueue struct {
	name string
	conn *connection
	// deletion runs after unusedFor, because the subscription may have ended meanwhile.
	deletion *time.Timer
}

// Receive implements broker.Tail.
func (t *tail) Receive(ctx context.Context) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	s := &session{driver: t.driver, topic: t.req.Topic, exclusive: true, memory: eventmemory.Of(ctx)}
	if kept := t.takeKept(); kept != nil {
		s.queue = kept.name
		s.owner = kept.conn
	} else {
		// The name is new each time, because the server may not have noticed the end of the last connection.
		s.queue = derive(t.driver.queueName(t.req)+".broadcast-"+uuid.NewString(), "-")
	}
	continues := s.owner != nil
	events, endSession, err := s.receive(ctx, t.req)
	if err != nil {
		return nil, nil, err
	}
	if t.begun && !continues {
		s.log.Warnf("this replica may have missed events of the topic %s, because RabbitMQ keeps none while a broadcast subscription is interrupted", s.topic)
	}
	t.begun = true
	return events, func() {
		endSession()
		if s.hasTimedOut() {
			t.kept = &keptQueue{name: s.queue, conn: s.owner, deletion: time.AfterFunc(unusedFor, s.deleteExclusive)}
		}
	}, nil
}

// takeKept returns the queue of the last session, or nil if that is gone.
func (t *tail) takeKept() *keptQueue {
	kept := t.kept
	t.kept = nil
	if kept == nil || kept.conn.IsClosed() {
		return nil
	}
	if inTime := kept.deletion.Stop(); !inTime {
		return nil
	}
	return kept
}

// subscribeExclusively begins to consume the queue of a broadcast. It declares the queue, unless an earlier session has.
func (s *session) subscribeExclusively(ctx context.Context, req contrib.SubscribeRequest) (err error) {
	if s.owner == nil {
		if err := s.declareExclusive(ctx, req); err != nil {
			return err
		}
	}
	s.fresh, err = s.openFeed(s.queue, s.prefetch(req), !s.prefetchChosen)
	if err != nil {
		return err
	}
	return s.bind(req)
}

func (s *session) declareExclusive(ctx context.Context, req contrib.SubscribeRequest) error {
	args, err := s.queueArgs(req, amqp.QueueTypeClassic)
	if err != nil {
		return err
	}
	if err := s.declareTopic(ctx, s.receiving, s.topic); err != nil {
		return err
	}
	const durable, autoDelete, exclusive = false, false, true
	if _, err := s.channel.QueueDeclare(s.queue, durable, autoDelete, exclusive, false, args); err != nil {
		return err
	}
	s.owner = s.channel.conn
	return nil
}

// hasTimedOut reports whether the server has closed the channel because an event stayed unacknowledged for too long.
func (s *session) hasTimedOut() bool {
	return s.whyLost != nil && hasCode(s.whyLost(), amqp.PreconditionFailed)
}

// deleteExclusive deletes the queue of a broadcast. If that fails, it closes the connection, because the queue would
// otherwise grow without a reader.
func (s *session) deleteExclusive() {
	timeout := time.AfterFunc(releaseTimeout, s.owner.close)
	defer timeout.Stop()
	c := s.channel.Channel
	if c == nil || c.IsClosed() {
		var err error
		if c, err = s.owner.Channel(); err != nil {
			s.owner.close()
			return
		}
		defer c.Close()
	}
	if _, err := c.QueueDelete(s.queue, false, false, false); err != nil {
		s.owner.close()
	}
}
