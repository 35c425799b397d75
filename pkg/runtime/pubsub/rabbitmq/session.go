package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/delay"
)

// A server sends only prefetchCount events before it waits for an answer, and it puts a refused event back at the
// head of the queue. So a failed event moves to a second queue, with these headers. Their prefix has the version
// of this format.
const (
	dueHeader      = "dapr-retry-v1-due" // in Unix milliseconds
	failuresHeader = "dapr-retry-v1-failures"
	idHeader       = "dapr-retry-v1-id"

	// retryPrefetch is how many events of that queue wait in the sidecar until they are due.
	retryPrefetch = 100
	// postponeTimeout is how long the server has to store a failed event.
	postponeTimeout = 5 * time.Second
)

// session reads the events of a topic over a connection of its own. The server stops reading from connections
// that publish when it is short of memory, and it must still get acknowledgments then.
type session struct {
	*driver
	topic, retryQueue string
	// noRetries says why there is no queue for failed events. It is nil if there is one.
	noRetries error

	// retries is the channel for publishing to that queue, and returned has the events that did not get there.
	// The driver's lock is for them, too.
	retries  *amqp.Channel
	returned chan amqp.Return
}

// Receive implements pubsub.Receiver.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, _ bool) (events iter.Seq2[*pubsub.Delivery, error], end func(), err error) {
	conn, err := d.dial()
	if err != nil {
		return nil, nil, err
	}
	// With the connection, the server takes back all events that are not acknowledged.
	disconnect := func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }
	stopWatching := context.AfterFunc(ctx, disconnect)
	defer stopWatching()
	queue := d.queueName(req)
	s := &session{driver: d, topic: req.Topic, retryQueue: derive(queue, ".retry-")}
	channel, fresh, err := consume(conn, queue, d.PrefetchCount, d.AutoAck, func(c *amqp.Channel) error { return d.declareQueue(c, req, queue) })
	if err != nil {
		disconnect()
		return nil, nil, err
	}
	var retryChannel *amqp.Channel
	var failed <-chan amqp.Delivery
	retryChannel, failed, s.noRetries = consume(conn, s.retryQueue, retryPrefetch, false, func(c *amqp.Channel) error {
		args, _ := queueType(req) // declareQueue has checked it
		_, err := c.QueueDeclare(s.retryQueue, d.Durable, d.DeletedWhenUnused, false, false, args)
		return err
	})

	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	deliveries := make(chan *pubsub.Delivery)
	lost := make(chan error, 2)
	send := func(event *pubsub.Delivery) {
		select {
		case deliveries <- event:
		case <-ctx.Done():
		}
	}
	read := func(messages <-chan amqp.Delivery, f func(amqp.Delivery)) {
		running.Go(func() {
			for m := range messages {
				f(m)
			}
			lost <- errors.New("the RabbitMQ server has closed the connection, or deleted the queue")
		})
	}
	read(fresh, func(m amqp.Delivery) { send(s.delivery(ctx, m, d.AutoAck)) })
	if s.noRetries == nil {
		waiting := delay.New[*pubsub.Delivery]()
		read(failed, func(m amqp.Delivery) {
			due, _ := m.Headers[dueHeader].(int64)
			waiting.Add(s.delivery(ctx, m, false), time.Until(time.UnixMilli(due)))
		})
		running.Go(func() {
			for {
				event, ok := waiting.Next(ctx)
				if !ok {
					return
				}
				send(event)
			}
		})
	}
	return pubsub.Channel(ctx, deliveries, lost), func() {
		stop()
		// The server drops acknowledgments that a channel has not processed when the connection ends.
		timeout := time.AfterFunc(closeTimeout, disconnect)
		defer timeout.Stop()
		for _, c := range []*amqp.Channel{channel, retryChannel, s.retries} {
			if c != nil {
				_ = c.Close() // it fails if the connection was lost
			}
		}
		disconnect()
		running.Wait()
	}, nil
}

// consume declares a queue and returns its events.
func consume(conn *amqp.Connection, queue string, prefetch int, autoAck bool, declare func(*amqp.Channel) error) (*amqp.Channel, <-chan amqp.Delivery, error) {
	channel, err := conn.Channel()
	if err == nil {
		err = declare(channel)
	}
	if err == nil {
		err = channel.Qos(prefetch, 0, false)
	}
	var messages <-chan amqp.Delivery
	if err == nil {
		messages, err = channel.Consume(queue, uuid.NewString(), autoAck, false, false, false, nil)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the queue %s: %w", queue, err)
	}
	return channel, messages, nil
}

func (s *session) delivery(ctx context.Context, m amqp.Delivery, acknowledged bool) *pubsub.Delivery {
	failures, _ := m.Headers[failuresHeader].(int64)
	id, _ := m.Headers[idHeader].(string)
	event := &pubsub.Delivery{
		NewMessage: &contrib.NewMessage{Topic: s.topic, Data: m.Body, Metadata: s.metadata(&m)}, Failures: int(failures), ID: cmp.Or(id, uuid.NewString()),
		Acknowledge: func() error {
			if acknowledged {
				return nil
			}
			return m.Ack(false)
		},
	}
	event.Postpone = func(pause time.Duration) error {
		headers := amqp.Table{}
		maps.Copy(headers, m.Headers)
		headers[dueHeader] = time.Now().Add(pause).UnixMilli()
		headers[failuresHeader] = failures + 1
		headers[idHeader] = event.ID
		err := s.postpone(ctx, amqp.Publishing{
			Headers: headers, Body: m.Body, DeliveryMode: m.DeliveryMode,
			ContentType: m.ContentType, MessageId: m.MessageId, CorrelationId: m.CorrelationId, Type: m.Type,
		})
		if err == nil {
			_ = event.Acknowledge() // without a connection, it is in both queues
		}
		return err
	}
	return event
}

// postpone returns nil when the queue for failed events has the message.
func (s *session) postpone(ctx context.Context, message amqp.Publishing) (err error) {
	if s.noRetries != nil {
		return s.noRetries
	}
	s.mu.Lock()
	if s.retries == nil || s.retries.IsClosed() {
		s.retries, err = s.newChannel(true)
		if err == nil {
			// The client stops reading while this channel is full. Each held event can add one.
			s.returned = s.retries.NotifyReturn(make(chan amqp.Return, 2000))
		}
	}
	channel := s.retries
	returned := s.returned
	s.mu.Unlock()
	if err == nil && len(returned) == 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), postponeTimeout)
		defer cancel()
		err = store(ctx, channel, "", s.retryQueue, true, message)
	}
	if len(returned) > 0 {
		return fmt.Errorf("somebody has deleted the queue %s", s.retryQueue)
	}
	return err
}

// metadata returns the metadata that the library's driver gives to the app, and the trace context.
func (s *session) metadata(m *amqp.Delivery) map[string]string {
	all := make(map[string]string)
	for _, name := range pubsub.ContextHeaders {
		if value, _ := m.Headers[name].(string); value != "" {
			all[name] = value
		}
	}
	if !s.PublishMessagePropertiesToMetadata {
		return all
	}
	for name, value := range map[string]string{"messageid": m.MessageId, "correlationid": m.CorrelationId, "type": m.Type, "contenttype": m.ContentType} {
		if value != "" {
			all["metadata."+name] = value
		}
	}
	for name, value := range m.Headers {
		if bytes, ok := value.([]byte); ok {
			value = string(bytes)
		}
		if value != nil && name != dueHeader && name != failuresHeader && name != idHeader {
			all["metadata."+name] = fmt.Sprint(value)
		}
	}
	return all
}
