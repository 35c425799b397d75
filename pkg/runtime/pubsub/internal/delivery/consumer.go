package delivery

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/receiving"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/join/sessions"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/report"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// Consumer receives the events of one topic and delivers them.
type Consumer struct {
	manager *Manager
	report  *report.Reporter
	broker  *broker.Broker
	topic   string
	send    Sender
	// batcher is nil unless the subscription is a bulk one.
	batcher *batcher
	// current can be replaced while events are processed.
	current atomic.Pointer[subscription.Subscription]

	slots *slots
	// limits are the subscription's limits, which all replicas share.
	limits atomic.Pointer[limitSet]
	queues targetQueues
	// sessionSlots is nil unless sessions of "dapr run --join" can get the events.
	sessionSlots *sessionSlots
	// memory limits the size of the events in memory, in bytes. Each event counts as at least limitSet.minSize.
	memory *semaphore.Weighted
	// reserved is how much of memory is taken.
	reserved atomic.Int64
	// delivered counts the events that the driver has delivered.
	delivered atomic.Uint64
	// overdue counts the events that the sidecar has had for longer than blockedAfter.
	overdue atomic.Int64
	// hooks is never nil.
	hooks deliveryHooks
	// tracker is nil outside "dapr test".
	tracker *tracker

	// unsubscribe ends the current subscription at the broker.
	unsubscribe atomic.Pointer[context.CancelCauseFunc]
	// Replaying is held during a replay of dead letters.
	Replaying *semaphore.Weighted
	// LastCount is the last count of dead letters, or nil.
	LastCount atomic.Pointer[DeadLetterCount]

	// These fields rate-limit the log messages about failures.
	warnLimit  *rate.Limiter
	blockedLog rate.Sometimes
	noIDLog    rate.Sometimes

	progress progress
	// reception reports whether the consumer is subscribed. It is nil until the consumer runs.
	reception atomic.Pointer[receiving.Status]
}

func (m *Manager) NewConsumer(br *broker.Broker, s *subscription.Subscription, send Sender) *Consumer {
	m.spelling.Check(s.Metadata)
	c := &Consumer{
		manager: m, report: m.o.Report, broker: br, topic: s.Topic, send: send, slots: newSlots(1, 1),
		memory:    semaphore.NewWeighted(maxHeldBytes),
		warnLimit: rate.NewLimiter(1, 100), blockedLog: rate.Sometimes{Interval: time.Minute}, Replaying: semaphore.NewWeighted(1),
	}
	c.switchTo(s)
	c.hooks = newDeliveryHooks(c)
	return c
}

// newAppConsumer returns the consumer for the app's protocol and for the subscription.
func (m *Manager) newAppConsumer(br *broker.Broker, s *subscription.Subscription) (c *Consumer) {
	switch {
	case m.o.App == nil: // all routes have targets
		return m.NewConsumer(br, s, nil)
	case s.BulkSubscribe.Enabled:
		q := m.caller.newBatcher(br, s)
		c = m.NewConsumer(br, s, q.send)
		c.batcher = q
	case m.o.App.Protocol().IsHTTP():
		c = m.NewConsumer(br, s, m.caller.sendHTTP)
	default:
		c = m.NewConsumer(br, s, m.caller.sendGRPC)
	}
	if m.o.Sessions != nil {
		c.sessionSlots = &sessionSlots{all: make(map[*sessions.Session]*slots)}
	}
	return c
}

// Broker returns the broker from which the consumer receives.
func (c *Consumer) Broker() *broker.Broker { return c.broker }

// Topic returns the subscribed topic, which can have a wildcard.
func (c *Consumer) Topic() string { return c.topic }

// Subscription returns the subscription that applies to the next attempt.
func (c *Consumer) Subscription() *subscription.Subscription { return c.current.Load() }

// Run subscribes to the topic and retries until that succeeds. It calls tried with the result of each attempt. If
// the connection to the broker fails, it resubscribes, starting with the unacknowledged events.
// It returns when the context has ended and the running events are processed.
func (c *Consumer) Run(ctx context.Context, tried func(error)) {
	removeSubscriber := c.manager.o.Tap.AddSubscriber(broker.TopicName{PubSub: c.broker.Name, Topic: c.topic})
	defer removeSubscriber()
	c.progress.move()
	removeConsumer := c.manager.running.add(c)
	defer removeConsumer()
	stopTracking := c.startTracking()
	defer stopTracking()
	ctx = eventdrop.WithReporter(ctx, func(cause error) {
		c.report.Drop(context.Background(), broker.TopicName{PubSub: c.broker.Name, Topic: c.topic}, "", envelope.Trace{}, c.broker.Secrets.Err(cause))
	})
	status, removeStatus := c.manager.statuses.Add(c.broker.Name, c.topic, c.broker.Secrets)
	defer removeStatus()
	c.reception.Store(status)
	for ctx.Err() == nil {
		c.consume(ctx, status, tried)
	}
}

// consume subscribes and processes events until that subscription ends. After a failure, it backs off or waits for the
// app.
func (c *Consumer) consume(ctx context.Context, status *receiving.Status, tried func(error)) {
	subscriptionCtx, cancel := status.Begin(ctx)
	c.unsubscribe.Store(&cancel)
	var events iter.Seq2[*broker.Delivery, error]
	var end func()
	err := outbound.Do(subscriptionCtx, &outbound.Target{Retry: resiliency.Persistent}, 0, func(context.Context) (err error) {
		events, end, err = openSubscription(subscriptionCtx, c.broker, c.current.Load())
		err = c.broker.Secrets.Err(err)
		if err != nil && ctx.Err() == nil {
			c.report.Log.Error("cannot subscribe; trying again", "component", c.broker.Name, "topic", c.topic, "error", err)
		}
		status.Set(err)
		tried(err)
		return err
	})
	if err == nil {
		c.tracker.setSubscribed(true)
		err = c.dispatch(subscriptionCtx, cancel, events)
		c.tracker.setSubscribed(false)
		end()
	}
	cancel(nil)
	cause := context.Cause(subscriptionCtx)
	if ctx.Err() != nil || errors.Is(cause, errPurged) {
		return
	}
	if errors.Is(cause, errAppUnavailable) {
		status.Set(cause)
		c.report.Log.Warn("the app is away, so its events wait at the broker", "component", c.broker.Name, "topic", c.topic)
		_ = c.manager.o.App.WaitListening(ctx) // it fails only if ctx ends
		return
	}
	if !errors.Is(cause, context.Canceled) { // the driver has requested a restart
		err = cause
	}
	err = c.broker.Secrets.Err(err)
	status.Set(err)
	c.report.Log.Error("cannot receive events; trying again", "component", c.broker.Name, "topic", c.topic, "error", err)
	backoff.Sleep(ctx, backoff.Jitter(time.Second))
}

// dispatch sends events to the app until there are no more, or until an error. It returns when no event is
// processed any more. Events that have not reached the app by then stay unacknowledged.
func (c *Consumer) dispatch(ctx context.Context, cancel context.CancelCauseFunc, events iter.Seq2[*broker.Delivery, error]) error {
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel(nil)
	byKey := keyedQueues{running: &running, waiting: make(map[string][]func())}
	bySession := keyedQueues{running: &running, waiting: make(map[string][]func())}
	for d, err := range events {
		if err != nil {
			return err
		}
		e, err := c.newEvent(d)
		if err != nil {
			return err
		}
		e.unsubscribe = cancel
		release := c.reserveMemory(ctx, d)
		if release == nil {
			break
		}
		c.tracker.add(e)
		process := func() {
			defer c.tracker.remove(e)
			defer release()
			e.process(ctx)
		}
		if by := c.current.Load().OrderedBy; by != nil {
			byKey.add(string(e.At(by...)), process)
			continue
		}
		start := func() {
			_ = e.acquireSlot(ctx) // process notices that ctx has ended
			e.joinQueue(ctx)       // here, so that the queue has the order of the broker
			running.Go(process)
		}
		if session := e.pickSession(); session != nil {
			bySession.add(session.Name, start) // the events behind it must not wait for a breakpoint
			continue
		}
		start() // the next event stays at the broker until the app is ready for this one
		if c.broker.NoReadAhead {
			c.awaitFreeSlot(ctx)
		}
	}
	return nil
}

// awaitFreeSlot returns when the app has room for another event, or when ctx ends.
func (c *Consumer) awaitFreeSlot(ctx context.Context) {
	if release := c.slots.acquire(ctx, func() { ownApp{}.logSaturated(c) }); release != nil {
		release(false)
	}
	for ctx.Err() == nil {
		limits := c.limits.Load()
		c.acquirePermits(ctx, limits, false).Release()
		if limits == c.limits.Load() {
			return
		}
	}
}

// newEvent converts a message of the broker. With a wildcard, its topic can differ from that of the subscription.
func (c *Consumer) newEvent(d *broker.Delivery) (*event, error) {
	s := c.current.Load()
	topic := c.topic
	if c.broker.Matches != nil && d.Topic != "" {
		topic = strings.TrimPrefix(d.Topic, c.broker.Prefix)
	}
	r, err := envelope.Parse(d.NewMessage, d.ID, s.PubsubName, topic, s.Raw)
	if err != nil {
		return nil, err
	}
	r.Wildcard = c.ReportedWildcard(topic)
	return &event{Arrival: Arrival{r, c.delivered.Add(1), broker.BatchOf(d)}, consumer: c, delivery: d}, nil
}

// ReportedWildcard returns envelope.CloudEvent.wildcard for an event of the topic.
func (c *Consumer) ReportedWildcard(topic string) string {
	if c.broker.ReportsWildcard && topic != c.topic {
		return c.topic
	}
	return ""
}

// openSubscription subscribes to a topic through the most capable interface that the driver implements.
func openSubscription(ctx context.Context, br *broker.Broker, s *subscription.Subscription) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	req := contrib.SubscribeRequest{Topic: br.Prefix + s.Topic, Metadata: s.Metadata}
	if s.BulkSubscribe.Enabled {
		req.BulkSubscribeConfig = contrib.BulkSubscribeConfig{MaxMessagesCount: s.BatchSize(), MaxAwaitDurationMs: int(s.BatchWait().Milliseconds())}
	}
	if r, ok := br.PubSub.(broker.Receiver); ok {
		return r.Receive(ctx, req, s.OrderedBy != nil)
	}
	if o, ok := br.PubSub.(broker.Ordered); ok && s.OrderedBy != nil {
		return o.Events(ctx, req.Topic)
	}
	if bulk, ok := br.PubSub.(contrib.BulkSubscriber); ok && s.BulkSubscribe.Enabled {
		return broker.PullBatches(ctx, func(ctx context.Context, handler contrib.BulkHandler) error {
			return bulk.BulkSubscribe(ctx, req, handler)
		})
	}
	return broker.Pull(ctx, func(ctx context.Context, handler contrib.Handler) error { return br.Subscribe(ctx, req, handler) })
}

// SubscribesTo reports whether the consumer's topic is that one, or a pattern that matches it.
func (c *Consumer) SubscribesTo(topic string) bool {
	if topic == c.topic {
		return true
	}
	return c.broker.Matches != nil && c.broker.Matches(c.topic, topic)
}

var errPurged = errors.New("the waiting events were purged")

// Resubscribe subscribes again, and so drops the events in memory that the broker does not deliver again.
func (c *Consumer) Resubscribe() {
	if unsubscribe := c.unsubscribe.Load(); unsubscribe != nil {
		(*unsubscribe)(errPurged)
	}
}
