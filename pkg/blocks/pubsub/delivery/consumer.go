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

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Consumer receives the events of one topic and delivers them.
type Consumer struct {
	manager *Manager
	report  *Reporter
	broker  *broker.Broker
	topic   string
	send    Sender
	// batcher groups events into one request to the app, and is nil without bulkSubscribe.
	batcher *batcher
	// broadcast is set by Run if the subscription reaches every replica.
	broadcast *broadcast
	// current is the subscription for the next attempt. A reload can replace the subscription while events are
	// processed.
	current atomic.Pointer[subscription.Subscription]

	// handlers has the routes on which the app's process has handled an event of this topic.
	handlers app.Handlers

	slots *slots
	// pace holds events back while the app's requests wait for a component. It is nil with bulkSubscribe, where it would
	// keep the batches from filling.
	pace *admission.Window
	// limits has the subscription's rate and maxConcurrent, which all replicas share.
	limits atomic.Pointer[limitSet]
	queues targetQueues
	// sessionSlots has a concurrency limit for each "dapr run --join" session, and is nil if none can get these events.
	sessionSlots *sessionSlots
	// memory limits the total bytes of the topic's events that the sidecar holds. A small event is rounded up to a
	// minimum size, so the semaphore also limits the number of events.
	memory *semaphore.Weighted
	// reserved is how many bytes the held events have acquired from the memory semaphore, which has no method to report
	// that number.
	reserved atomic.Int64
	// delivered counts the events that the driver has delivered.
	delivered atomic.Uint64
	// processing counts the events whose processing has not ended.
	processing atomic.Int64
	// overdue counts the events that the sidecar has held unacknowledged for longer than blockedAfter. If so many are
	// overdue that the broker sends no more, the sidecar warns that the topic is blocked.
	overdue atomic.Int64
	// hooks lets "dapr test" inject faults and virtual time into deliveries. Outside a test, the hooks change nothing.
	hooks deliveryHooks
	// tracker records the unacknowledged events for which "dapr test" waits, and is nil outside a test.
	tracker *tracker

	// unsubscribe ends the current subscription at the broker.
	unsubscribe atomic.Pointer[context.CancelCauseFunc]
	// Replaying is a lock that allows only one replay of the subscription's dead letters at a time.
	Replaying *semaphore.Weighted
	// LastCount caches the number of the subscription's dead letters, and is nil before the first count. Package
	// inspect keeps its cache here, so that the cache is discarded with the consumer.
	LastCount atomic.Pointer[DeadLetterCount]

	// These fields rate-limit the log messages about failures.
	warnLimit  *rate.Limiter
	blockedLog rate.Sometimes
	noIDLog    rate.Sometimes
	waitingLog diagnostics.RetryLog

	progress progress
	// reception says whether the consumer is subscribed at the broker, and is nil until Run is called.
	reception atomic.Pointer[driverreport.Receiving]
}

// NewConsumer returns a consumer that passes the subscription's events to send, once Run is called. send may be nil if
// all routes lead to actors or workflows, or if the consumer never runs.
func (m *Manager) NewConsumer(br *broker.Broker, s *subscription.Subscription, send Sender) *Consumer {
	m.spelling.Check(s.Metadata)
	c := &Consumer{
		manager: m, report: m.o.Report, broker: br, topic: s.Topic, send: send, slots: newSlots(1, 1),
		memory:    semaphore.NewWeighted(maxHeldBytes),
		warnLimit: rate.NewLimiter(1, 100), blockedLog: rate.Sometimes{Interval: time.Minute}, Replaying: semaphore.NewWeighted(1),
	}
	if !s.BulkSubscribe.Enabled {
		c.pace = m.o.Load.NewWindow()
	}
	c.switchTo(s)
	c.hooks = newDeliveryHooks(c)
	return c
}

// newAppConsumer returns a consumer that calls the app over the app's protocol, HTTP or gRPC, and in batches if the
// subscription has bulkSubscribe.
func (m *Manager) newAppConsumer(br *broker.Broker, s *subscription.Subscription) (c *Consumer) {
	switch {
	case m.o.App == nil:
		// A sidecar without an app consumes only subscriptions whose routes all lead to actors or workflows.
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
		c.sessionSlots = &sessionSlots{all: make(map[*join.Session]*slots)}
	}
	return c
}

// Broker returns the broker from which the consumer receives.
func (c *Consumer) Broker() *broker.Broker { return c.broker }

// Topic returns the subscribed topic, which can have a wildcard.
func (c *Consumer) Topic() string { return c.topic }

// Subscription returns the subscription that applies to the next attempt.
func (c *Consumer) Subscription() *subscription.Subscription { return c.current.Load() }

// Run subscribes to the topic, and delivers events until ctx ends and the running events are processed. tried gets the
// result of each attempt to subscribe. After a failure, Run subscribes again, and the broker starts with the
// unacknowledged events.
func (c *Consumer) Run(ctx context.Context, tried func(error)) {
	c.broadcast = c.manager.broadcasts.of(ctx, c)
	removeSubscriber := c.manager.o.Tap.AddSubscriber(broker.TopicName{PubSub: c.broker.Name, Topic: c.topic})
	defer removeSubscriber()
	c.progress.move()
	removeConsumer := c.manager.running.add(c)
	defer removeConsumer()
	stopTracking := c.startTracking()
	defer stopTracking()
	ctx = events.WithDropReporter(ctx, func(cause error) {
		c.report.Drop(context.Background(), broker.TopicName{PubSub: c.broker.Name, Topic: c.topic}, "", envelope.Trace{}, c.broker.Secrets.Err(cause), "")
	})
	status, removeStatus := c.manager.statuses.Add(c.broker.Name, c.topic, c.broker.Secrets)
	defer removeStatus()
	c.reception.Store(status)
	for ctx.Err() == nil {
		c.consume(ctx, status, tried)
	}
}

// consume subscribes once, and processes events until that subscription ends. The caller then subscribes again, so
// consume first backs off if the broker has failed, or waits for the app's port to open if the app is down.
func (c *Consumer) consume(ctx context.Context, status *driverreport.Receiving, tried func(error)) {
	subscriptionCtx, cancel := status.Begin(ctx)
	c.unsubscribe.Store(&cancel)
	subscriptionCtx, account := c.manager.memory.Open(subscriptionCtx, c.logOutOfMemory)
	var events iter.Seq2[*broker.Delivery, error]
	var end func()
	err := outbound.Do(subscriptionCtx, &outbound.Target{Retry: resiliency.Persistent}, 0, func(context.Context) (err error) {
		events, end, err = c.subscribe(subscriptionCtx)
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
	account.Close()
	cancel(nil)
	cause := context.Cause(subscriptionCtx)
	if ctx.Err() != nil || errors.Is(cause, errPurged) {
		return
	}
	if errors.Is(cause, errAppUnavailable) {
		status.Set(cause)
		c.report.Log.Info("the app is away, so its events wait at the broker", "component", c.broker.Name, "topic", c.topic)
		_ = c.manager.o.App.WaitListening(ctx) // the wait fails only if ctx ends
		return
	}
	if !errors.Is(cause, context.Canceled) {
		// The driver has ended the subscription to make the consumer subscribe again, so the driver's reason is logged.
		err = cause
	}
	err = c.broker.Secrets.Err(err)
	status.Set(err)
	c.report.Log.Error("cannot receive events; trying again", "component", c.broker.Name, "topic", c.topic, "error", err)
	backoff.Sleep(ctx, backoff.Jitter(time.Second))
}

// dispatch starts the processing of each event, until the events end or the driver fails, and then waits for the
// started events. An event that has not reached the app by then stays unacknowledged.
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
		release := c.reserveMemory(ctx, d)
		if release == nil {
			c.broadcast.takeBack(c.delivered.Add(1), d)
			break
		}
		e, err := c.newEvent(d)
		if err != nil {
			release()
			return err
		}
		e.unsubscribe = cancel
		c.tracker.add(e)
		c.processing.Add(1)
		process := func() {
			defer c.processing.Add(-1)
			defer c.tracker.remove(e)
			defer release()
			e.process(ctx)
			if !e.settled {
				c.broadcast.takeBack(e.number, d)
			}
		}
		if by := c.current.Load().OrderedBy; by != nil {
			byKey.add(string(e.At(by...)), process)
			continue
		}
		start := func() {
			// The wait for a concurrency slot fails only if ctx has ended, which event.process checks again.
			_ = e.acquireSlot(ctx)
			// The event joins the queue of its actor or workflow instance before its goroutine starts, so that the
			// queue keeps the order in which the broker delivered the events.
			e.joinQueue(ctx)
			running.Go(process)
		}
		if session := e.pickSession(); session != nil {
			// An event for a "dapr run --join" session waits for its concurrency slot in another goroutine, so that a
			// developer's breakpoint does not stop this loop from reading everyone else's events.
			bySession.add(session.Name, start)
			continue
		}
		// This call blocks until the app has room for the event, so that a backlog stays at the broker.
		start()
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

// newEvent parses a message from the broker into an event. Under a wildcard subscription such as "orders.*", the event
// keeps the topic to which it was published, such as "orders.paid".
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
	return &event{Arrival: Arrival{r, c.delivered.Add(1), d.Batch()}, consumer: c, delivery: d}, nil
}

// ReportedWildcard returns the subscription's wildcard, such as "orders.*", if a gRPC app must get the wildcard in
// place of the event's topic, and otherwise "". The SDKs look up the handler by that name, and can match only the
// wildcards of MQTT themselves.
func (c *Consumer) ReportedWildcard(topic string) string {
	if c.broker.ReportsWildcard && topic != c.topic {
		return c.topic
	}
	return ""
}

// subscribe begins to read the consumer's topic.
func (c *Consumer) subscribe(ctx context.Context) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	if c.broadcast != nil {
		return c.broadcast.receive(ctx)
	}
	s := c.current.Load()
	// A reload can give an open stream another component.
	if err := subscription.CheckBroadcast(c.broker, s); err != nil {
		return nil, nil, err
	}
	return openSubscription(ctx, c.broker, s)
}

func subscribeRequest(br *broker.Broker, s *subscription.Subscription) contrib.SubscribeRequest {
	req := contrib.SubscribeRequest{Topic: br.Prefix + s.Topic, Metadata: s.Metadata}
	if s.BulkSubscribe.Enabled {
		req.BulkSubscribeConfig = contrib.BulkSubscribeConfig{MaxMessagesCount: s.BatchSize(), MaxAwaitDurationMs: int(s.BatchWait().Milliseconds())}
	}
	return req
}

// openSubscription subscribes to a topic through the most capable interface that the driver implements.
func openSubscription(ctx context.Context, br *broker.Broker, s *subscription.Subscription) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	req := subscribeRequest(br, s)
	if t, ok := br.PubSub.(broker.Trimmer); ok && s.Internal {
		return t.ReceiveAndTrim(ctx, req)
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

// SubscribesTo reports whether the consumer receives the events of the topic, by name or through a wildcard.
func (c *Consumer) SubscribesTo(topic string) bool {
	if topic == c.topic {
		return true
	}
	return c.broker.Matches != nil && c.broker.Matches(c.topic, topic)
}

// Held returns how many unfinished events the consumer has in memory.
func (c *Consumer) Held() int64 { return c.processing.Load() }

var errPurged = errors.New("the waiting events were purged")

// Resubscribe ends the subscription at the broker, so that Run subscribes again. It is called after a user has purged
// the topic's backlog, so that the consumer discards the purged events that are still in its memory.
func (c *Consumer) Resubscribe() {
	if unsubscribe := c.unsubscribe.Load(); unsubscribe != nil {
		if c.broadcast != nil {
			c.broadcast.purged.Store(true)
			c.report.Log.Warn("the waiting events were purged: the broadcast subscription begins again at the newest event when its running handlers have ended",
				"component", c.broker.Name, "topic", c.topic)
		}
		(*unsubscribe)(errPurged)
	}
}
