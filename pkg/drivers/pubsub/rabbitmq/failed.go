package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A server sends only prefetchCount events before it waits for a response, and it puts a refused event back at the
// head of the queue. So a failed event moves to a second queue, with these headers. Their prefix has the version
// of this format.
const (
	retryPrefix    = "dapr-retry-v1-"
	dueHeader      = retryPrefix + "due"     // in Unix milliseconds
	expiresHeader  = retryPrefix + "expires" // in Unix milliseconds; only if the event has a time to live
	failuresHeader = retryPrefix + "failures"
	idHeader       = retryPrefix + "id"

	// retryPrefetch is how many events of that queue wait in the sidecar until they are due.
	retryPrefetch = 100
	// moveTimeout is how long the server has to store a failed event.
	moveTimeout = 5 * time.Second
)

var errSingleConsumer = errors.New("with singleActiveConsumer, no other instance of the app may get it")

// incoming is a message of a subscription.
type incoming struct {
	amqp.Delivery
	// retried says that it comes from the queue for failed events.
	retried bool
	// acknowledged says that the server needs no response, because of autoAck.
	acknowledged bool
}

func (m *incoming) acknowledge() error {
	if m.acknowledged {
		return nil
	}
	return m.Ack(false)
}

func (m *incoming) failures() int64 {
	n, _ := m.Headers[failuresHeader].(int64)
	return n
}

// expires returns the end of the message's time to live. The server does not tell how much of it is left, so it
// begins again with the first failure.
func (m *incoming) expires() (at time.Time, ok bool) {
	if end, ok := m.Headers[expiresHeader].(int64); ok {
		return time.UnixMilli(end), true
	}
	ttl, err := strconv.ParseInt(m.Expiration, 10, 64)
	return time.Now().Add(time.Duration(ttl) * time.Millisecond), err == nil
}

// clone returns the message for another queue, without the headers of its retries.
func (m *incoming) clone() amqp.Publishing {
	headers := amqp.Table{}
	maps.Copy(headers, m.Headers)
	maps.DeleteFunc(headers, func(name string, _ any) bool {
		// With CC, the server would send it to more queues.
		return name == "CC" || name == deliveryCountHeader || strings.HasPrefix(name, retryPrefix)
	})
	return amqp.Publishing{
		Headers: headers, Body: m.Body, DeliveryMode: m.DeliveryMode, Priority: m.Priority, Timestamp: m.Timestamp,
		ContentType: m.ContentType, ContentEncoding: m.ContentEncoding, MessageId: m.MessageId, CorrelationId: m.CorrelationId,
		ReplyTo: m.ReplyTo, Type: m.Type, AppId: m.AppId,
	}
}

// postpone moves a message to the queue for failed events.
func (s *session) postpone(ctx context.Context, m *incoming, id string, pause time.Duration) error {
	if s.noRetries != nil {
		return s.noRetries
	}
	message := m.clone()
	message.Headers[dueHeader] = time.Now().Add(pause).UnixMilli()
	message.Headers[failuresHeader] = m.failures() + 1
	message.Headers[idHeader] = id
	if at, ok := m.expires(); ok {
		message.Headers[expiresHeader] = at.UnixMilli()
	}
	if err := s.mover.store(ctx, s.retryQueue, message); err != nil {
		return err
	}
	_ = m.acknowledge() // without a connection, it is in both queues
	return nil
}

// reject gives a message up. It goes to the dead-letter queue if there is one.
func (s *session) reject(ctx context.Context, m *incoming) error {
	// The server moves only what it still has in the subscription's own queue.
	inOwnQueue := !m.retried && !m.acknowledged
	switch {
	case s.EnableDeadLetter && (!inOwnQueue || s.queueDiffers):
		if err := s.mover.store(ctx, deadLetterQueue(s.queue), m.clone()); err != nil {
			return err
		}
		return m.acknowledge()
	case m.acknowledged:
		return nil
	}
	return m.Reject(false)
}

// mover publishes messages straight to queues, over one channel for all subscriptions.
type mover struct {
	pool *pool

	mu      sync.Mutex
	current *moverChannel // nil before the first message
}

type moverChannel struct {
	channel
	returns *returns
}

// store returns nil when the queue has the message. It goes on after ctx has ended.
func (m *mover) store(ctx context.Context, queue string, message amqp.Publishing) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveTimeout)
	defer cancel()
	c, err := m.open(ctx)
	if err != nil {
		return err
	}
	before := c.returns.count("", queue)
	confirmation, err := c.PublishWithDeferredConfirmWithContext(ctx, "", queue, true, false, message)
	if err != nil {
		return err
	}
	err = c.stored(ctx, confirmation)
	if c.returns.count("", queue) > before {
		return fmt.Errorf("somebody has deleted the queue %s", queue)
	}
	return err
}

func (m *mover) open(ctx context.Context) (*moverChannel, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current != nil && !m.current.IsClosed() {
		return m.current, nil
	}
	c, err := m.pool.confirming(ctx)
	if err != nil {
		return nil, err
	}
	m.current = &moverChannel{channel: c, returns: c.watchReturns()}
	return m.current, nil
}
