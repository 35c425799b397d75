package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pull"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

var errLost = errors.New("the connection to the RabbitMQ server is lost, or the server has deleted the queue")

// session reads the events of a topic over a channel of its own. So what the server refuses concerns no other topic.
type session struct {
	*driver
	topic, queue, retryQueue string
	channel                  channel
	// fresh has the messages of the queue, and failed those of the retry queue. That is nil if it cannot be read.
	fresh, failed *feed
	// memory counts the messages that have arrived. It is nil without a memory limit.
	memory *eventmemory.Account
	// requesting is held for a request on the channel, because the client cannot tell concurrent responses apart.
	requesting sync.Mutex
	// noRetries says why failed events cannot move to the retry queue. It is nil if they can.
	noRetries error
	// queueDiffers says that the queue has other arguments than the settings ask for, so it may lack the dead-letter exchange.
	queueDiffers bool
	// interruptible has the queues whose consumer may be canceled at any time. An auto-delete queue would vanish, and a quorum
	// queue may send messages after the confirmation, which the client discards.
	interruptible []string
	// exclusive says that the queue is for a broadcast, and ends with the session, unless that has timed out.
	exclusive bool
	// owner is the connection that has the exclusive queue. It is nil until that is declared.
	owner *connection
	// whyLost says why the channel's consumers have ended. It is nil until the session reads.
	whyLost func() error
}

// Receive implements broker.Receiver.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, _ bool) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	queue := d.queueName(req)
	s := &session{driver: d, topic: req.Topic, queue: queue, retryQueue: derive(queue, ".retry-"), memory: eventmemory.Of(ctx)}
	return s.receive(ctx, req)
}

// receive subscribes, and returns the session's events.
func (s *session) receive(ctx context.Context, req contrib.SubscribeRequest) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	if at := s.reconnectAt.Load(); at != nil {
		backoff.Sleep(ctx, time.Until(*at))
	}
	if ctx.Err() != nil {
		if s.owner != nil {
			s.deleteExclusive()
		}
		return nil, nil, ctx.Err()
	}
	// The client cannot interrupt a request, and other topics need the connection. So the response may come after Receive has returned.
	opened := make(chan error)
	go func(ctx context.Context) {
		err := s.start(ctx, req)
		select {
		case opened <- err:
		case <-ctx.Done():
			if err == nil {
				s.release()
			}
		}
	}(ctx)
	select {
	case err = <-opened:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return nil, nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	return s.read(ctx, &running, req), func() {
		stop()
		// The server closes the whole connection if an acknowledgment follows the end of its channel.
		running.Wait()
		s.release()
	}, nil
}

// release closes the session's channel, and deletes the queue of a broadcast that no later session continues.
func (s *session) release() {
	if s.owner != nil && !s.hasTimedOut() {
		s.deleteExclusive()
	}
	s.channel.release()
}

// openChannel opens the session's first channel. Only its own connection can read an exclusive queue.
func (s *session) openChannel(ctx context.Context) (channel, error) {
	if s.owner == nil {
		return s.receiving.channel(ctx)
	}
	c, err := s.owner.Channel()
	if err != nil {
		s.deleteExclusive()
	}
	return channel{c, s.owner}, err
}

// start opens the session's channel, and subscribes. After an error the session has no channel to release.
func (s *session) start(ctx context.Context, req contrib.SubscribeRequest) (err error) {
	s.channel, err = s.openChannel(ctx)
	if err != nil {
		s.delayReconnect(ctx)
		return err
	}
	if err := s.subscribe(ctx, req); err != nil {
		s.release()
		return fmt.Errorf("read the queue %s: %w", s.queue, err)
	}
	return nil
}

// delayReconnect lets subscriptions wait for reconnectWaitSeconds, unless the caller has given up by itself.
func (d *driver) delayReconnect(ctx context.Context) {
	if ctx.Err() == nil {
		d.reconnectAt.Store(new(time.Now().Add(d.ReconnectWait)))
	}
}

// subscribe declares both queues, and begins to consume them.
func (s *session) subscribe(ctx context.Context, req contrib.SubscribeRequest) error {
	if s.exclusive {
		return s.subscribeExclusively(ctx, req)
	}
	kind, err := s.queueType(req)
	if err != nil {
		return err
	}
	if err := s.declareQueue(ctx, req, kind); err != nil {
		return err
	}
	difference, err := s.declareOwn(ctx, s.retryQueue, amqp.Table{amqp.QueueTypeArg: kind})
	if err == nil {
		warnOfQueue(s.log, s.retryQueue, difference)
		s.failed, err = s.openFeed(s.retryQueue, retryPrefetch, true)
	}
	if err != nil {
		refusal, ok := errors.AsType[*amqp.Error](err)
		onlyChannelClosed := ok && refusal.Recover
		if !onlyChannelClosed { // the next session can read that queue
			return err
		}
		s.noRetries = fmt.Errorf("read the queue %s: %w", s.retryQueue, err)
		if err := s.reopen(ctx); err != nil {
			return err
		}
	}
	if singleConsumer(req) {
		s.noRetries = errSingleConsumer
	}
	if ctx.Err() != nil { // it would hold back events from a later session
		return ctx.Err()
	}
	// Replacing a single active consumer would move the queue to another replica, while this one still has its events.
	mayBeSingle := singleConsumer(req) || s.QueueDeclareMode == passiveMode || s.queueDiffers
	s.fresh, err = s.openFeed(s.queue, s.prefetch(req), !s.prefetchChosen && !mayBeSingle)
	return err
}

// reopen replaces the channel, which the server closes when it refuses something.
func (s *session) reopen(ctx context.Context) error {
	c, err := s.receiving.channel(ctx)
	if err != nil {
		return err
	}
	s.channel.release()
	s.channel = c
	return nil
}

// watchLoss returns a function that says why the channel's consumers have ended.
func (c channel) watchLoss() (cause func() error) {
	closed := c.NotifyClose(make(chan *amqp.Error, 1))
	return sync.OnceValue(func() error {
		select {
		case reason := <-closed:
			if reason != nil && reason.Server {
				return fmt.Errorf("the RabbitMQ server has ended the subscription: %w", reason)
			}
		default:
		}
		return errLost
	})
}

// forEach calls f with the messages of a consumer, until they or ctx end.
func forEach[M any](ctx context.Context, messages <-chan M, f func(M)) {
	for ctx.Err() == nil {
		select {
		case m, open := <-messages:
			if !open {
				return
			}
			f(m)
		case <-ctx.Done():
		}
	}
}

// read returns the events of both queues. Its goroutines end with ctx.
func (s *session) read(ctx context.Context, running *sync.WaitGroup, req contrib.SubscribeRequest) iter.Seq2[*broker.Delivery, error] {
	deliveries := make(chan *broker.Delivery)
	lost := make(chan error, 2)
	send := func(m *incoming) {
		select {
		case deliveries <- s.delivery(ctx, m):
			if m.acknowledged {
				// The server's own automatic mode has no prefetch limit, and would move the whole queue into the sidecar.
				_ = m.Ack(false)
			}
		case <-ctx.Done():
		}
	}
	s.whyLost = s.channel.watchLoss()
	if s.QueueDeclareMode == declareMode {
		running.Go(func() { s.keepBound(ctx, req) })
	}
	if !s.exclusive {
		// The client cannot interrupt a request, so the end of the session does not wait for this goroutine.
		go s.routeDeadLetters(ctx)
	}
	// The block reads lost only when the app has room for an event, and a queue without a consumer can expire meanwhile.
	restart := func() {
		if s.channel.conn.IsClosed() {
			s.delayReconnect(ctx)
		}
		lost <- s.whyLost()
		driverreport.Restart(ctx, s.whyLost())
	}
	each := func(from *feed, f func(*amqp.Delivery)) {
		others := s.renewer.filter(ctx, running, from.queue, from.most, from.messages(ctx, running), restart)
		running.Go(func() { forEach(ctx, others, f) })
	}
	each(s.fresh, func(m *amqp.Delivery) { send(&incoming{Delivery: *m, acknowledged: s.AutoAck || s.exclusive}) })
	if s.failed == nil {
		return broker.Channel(ctx, deliveries, lost)
	}
	waiting := pull.NewDelayQueue[*incoming]()
	each(s.failed, func(m *amqp.Delivery) {
		due, _ := m.Headers[dueHeader].(int64)
		waiting.Add(&incoming{Delivery: *m, retried: true}, time.Until(time.UnixMilli(due)))
	})
	running.Go(func() {
		for m, ok := waiting.Next(ctx); ok; m, ok = waiting.Next(ctx) {
			if at, expires := m.expires(); expires && time.Now().After(at) {
				err := s.reject(ctx, m)
				if err == nil {
					s.memory.Discard(len(m.Body))
					continue
				}
			}
			send(m)
		}
	})
	return broker.Channel(ctx, deliveries, lost)
}

func (s *session) delivery(ctx context.Context, m *incoming) *broker.Delivery {
	id, _ := m.Headers[idHeader].(string)
	if id == "" && m.MessageId != "" { // the body counts too, because a publisher may use one ID for several messages
		id = uuid.NewSHA1(uuid.NewSHA1(uuid.Nil, []byte(m.MessageId)), m.Body).String()
	}
	id = cmp.Or(id, uuid.NewString())
	event := &broker.Delivery{
		NewMessage: &contrib.NewMessage{Topic: s.topic, Data: m.Body, Metadata: s.metadata(m)}, Failures: int(m.failures()), ID: id,
		Acknowledge: m.acknowledge,
		Postpone:    func(pause time.Duration) error { return s.postpone(ctx, m, id, pause) },
	}
	if !s.RequeueInFailure {
		event.Reject = func() error { return s.reject(ctx, m) }
	}
	return event
}

// metadata returns the publisher's metadata, the trace context, and what the library's driver gives to the app.
func (s *session) metadata(m *incoming) map[string]string {
	packed, _ := m.Headers[events.PackedHeader].(string)
	all := events.UnpackMetadata(packed)
	for _, name := range envelope.ContextHeaders {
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
		if value != nil && name != events.PackedHeader && !strings.HasPrefix(name, retryPrefix) {
			all["metadata."+name] = fmt.Sprint(value)
		}
	}
	return all
}
