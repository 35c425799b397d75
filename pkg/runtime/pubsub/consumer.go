package pubsub

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

const (
	// maxHeld and maxHeldBytes limit the events of a topic that the sidecar keeps in memory, because they are
	// slow, wait for a retry that the broker cannot make, or wait for an earlier one with their key.
	maxHeld      = 1000
	maxHeldBytes = 64 << 20
	// blockedAfter is how long a topic may be blocked before the sidecar logs the reason.
	blockedAfter = 5 * time.Second
)

// consumer receives the events of one topic and delivers them.
type consumer struct {
	block  *Block
	broker *broker
	topic  string
	send   sender
	// batcher is nil unless the subscription is a bulk one.
	batcher *batcher
	// current can be replaced while events are processed.
	current atomic.Pointer[subscription]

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
	// replaying is held during a replay of dead letters.
	replaying *semaphore.Weighted
	// lastCount is the last count of dead letters, or nil.
	lastCount atomic.Pointer[deadLetterCount]

	// These fields rate-limit the log messages about failures.
	warnLimit  *rate.Limiter
	blockedLog rate.Sometimes
	noIDLog    rate.Sometimes

	progress progress
	// reception reports whether the consumer is subscribed. It is nil until the consumer runs.
	reception atomic.Pointer[receiving.Status]
}

func (b *Block) newConsumer(br *broker, s *subscription, send sender) *consumer {
	b.subscriptionSpelling.Check(s.Metadata)
	c := &consumer{
		block: b, broker: br, topic: s.Topic, send: send, slots: newSlots(1, 1),
		memory:    semaphore.NewWeighted(maxHeldBytes),
		warnLimit: rate.NewLimiter(1, 100), blockedLog: rate.Sometimes{Interval: time.Minute}, replaying: semaphore.NewWeighted(1),
	}
	c.switchTo(s)
	c.hooks = newDeliveryHooks(c)
	return c
}

// run subscribes to the topic and retries until that succeeds. It calls tried with the result of each attempt. If
// the connection to the broker fails, it resubscribes, starting with the unacknowledged events.
// It returns when the context has ended and the running events are processed.
func (c *consumer) run(ctx context.Context, tried func(error)) {
	removeSubscriber := c.block.watchers.addSubscriber(topicName{c.broker.name, c.topic})
	defer removeSubscriber()
	c.progress.move()
	removeConsumer := c.block.running.add(c)
	defer removeConsumer()
	stopTracking := c.startTracking()
	defer stopTracking()
	ctx = eventdrop.WithReporter(ctx, func(cause error) {
		c.block.reportDrop(context.Background(), topicName{c.broker.name, c.topic}, "", Trace{}, c.broker.secrets.Err(cause))
	})
	status, removeStatus := c.block.statuses.Add(c.broker.name, c.topic, c.broker.secrets)
	defer removeStatus()
	c.reception.Store(status)
	for ctx.Err() == nil {
		c.consume(ctx, status, tried)
	}
}

// consume subscribes and processes events until that subscription ends. After a failure, it backs off or waits for the
// app.
func (c *consumer) consume(ctx context.Context, status *receiving.Status, tried func(error)) {
	subscriptionCtx, cancel := status.Begin(ctx)
	c.unsubscribe.Store(&cancel)
	var events iter.Seq2[*Delivery, error]
	var end func()
	err := outbound.Do(subscriptionCtx, &outbound.Target{Retry: resiliency.Persistent}, 0, func(context.Context) (err error) {
		events, end, err = c.broker.openSubscription(subscriptionCtx, c.current.Load())
		err = c.broker.secrets.Err(err)
		if err != nil && ctx.Err() == nil {
			c.block.log.Error("cannot subscribe; trying again", "component", c.broker.name, "topic", c.topic, "error", err)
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
		c.block.log.Warn("the app is away, so its events wait at the broker", "component", c.broker.name, "topic", c.topic)
		_ = c.block.o.App.WaitListening(ctx) // it fails only if ctx ends
		return
	}
	if !errors.Is(cause, context.Canceled) { // the driver has requested a restart
		err = cause
	}
	err = c.broker.secrets.Err(err)
	status.Set(err)
	c.block.log.Error("cannot receive events; trying again", "component", c.broker.name, "topic", c.topic, "error", err)
	backoff.Sleep(ctx, backoff.Jitter(time.Second))
}

// dispatch sends events to the app until there are no more, or until an error. It returns when no event is
// processed any more. Events that have not reached the app by then stay unacknowledged.
func (c *consumer) dispatch(ctx context.Context, cancel context.CancelCauseFunc, events iter.Seq2[*Delivery, error]) error {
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
		if by := c.current.Load().orderedBy; by != nil {
			byKey.add(string(e.at(by...)), process)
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
func (c *consumer) awaitFreeSlot(ctx context.Context) {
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
func (c *consumer) newEvent(d *Delivery) (*event, error) {
	s := c.current.Load()
	topic := c.topic
	if c.broker.Matches != nil && d.Topic != "" {
		topic = strings.TrimPrefix(d.Topic, c.broker.prefix)
	}
	r, err := toCloudEvent(d, s.PubsubName, topic, s.raw)
	if err != nil {
		return nil, err
	}
	r.number = c.delivered.Add(1)
	r.wildcard = c.reportedWildcard(topic)
	return &event{cloudEvent: r, consumer: c, delivery: d}, nil
}

// reportedWildcard returns cloudEvent.wildcard for an event of the topic.
func (c *consumer) reportedWildcard(topic string) string {
	if c.broker.ReportsWildcard && topic != c.topic {
		return c.topic
	}
	return ""
}

// reserveMemory waits until the sidecar has memory for an event. It returns nil if ctx ends first.
// Until release is called, the event also counts for the warning that slow events fill the broker's window.
func (c *consumer) reserveMemory(ctx context.Context, d *Delivery) (release func()) {
	weight := int64(min(max(len(d.Data), c.limits.Load().minSize), maxHeldBytes))
	acquired := c.memory.TryAcquire(weight)
	if !acquired {
		// The warning is delayed, because a sidecar that is only busy has memory again soon.
		warning := time.AfterFunc(blockedAfter, func() {
			c.logBlocked(fmt.Sprintf("the sidecar keeps at most %d events or %d MiB of a topic, and all of them fail, are slow, or wait for such an event with the same %s",
				maxHeld, maxHeldBytes>>20, orderedByKey))
		})
		defer warning.Stop()
		if err := c.memory.Acquire(ctx, weight); err != nil {
			return nil
		}
	}
	c.reserved.Add(weight)
	free := func() {
		c.reserved.Add(-weight)
		c.memory.Release(weight)
	}
	window, reason := c.window(d)
	if window == 0 {
		return free
	}
	late := time.AfterFunc(blockedAfter, func() {
		overdue := c.overdue.Add(1)
		if overdue >= int64(window) {
			c.logBlocked(reason)
		}
	})
	return func() {
		inTime := late.Stop()
		if !inTime {
			c.overdue.Add(-1)
		}
		free()
	}
}

// window returns the number of unacknowledged events after which the broker stops sending, or 0, and the
// explanation for the user.
func (c *consumer) window(d *Delivery) (size int, reason string) {
	s := c.current.Load()
	if c.broker.OrderedReason != "" && s.orderedBy != nil {
		return 1, c.broker.OrderedReason
	}
	if d.source != nil && c.broker.Window > 0 { // one unacknowledged event keeps its whole batch in the window
		return max(c.broker.Window/s.batchSize(), 1), c.broker.WindowReason
	}
	return c.broker.windowOf(c.current.Load()), c.broker.WindowReason
}

func (c *consumer) logBlocked(reason string) {
	if c.progress.limited.Load() > 0 { // the user wants the events to wait
		return
	}
	c.blockedLog.Do(func() {
		c.block.log.Warn("the topic is blocked: "+reason, "component", c.broker.name, "topic", c.topic)
	})
}

// openSubscription subscribes to a topic through the most capable interface that the driver implements.
func (br *broker) openSubscription(ctx context.Context, s *subscription) (events iter.Seq2[*Delivery, error], end func(), err error) {
	req := contrib.SubscribeRequest{Topic: br.prefix + s.Topic, Metadata: s.Metadata}
	if s.BulkSubscribe.Enabled {
		req.BulkSubscribeConfig = contrib.BulkSubscribeConfig{MaxMessagesCount: s.batchSize(), MaxAwaitDurationMs: int(s.batchWait().Milliseconds())}
	}
	if r, ok := br.PubSub.(Receiver); ok {
		return r.Receive(ctx, req, s.orderedBy != nil)
	}
	if o, ok := br.PubSub.(Ordered); ok && s.orderedBy != nil {
		return o.Events(ctx, req.Topic)
	}
	if bulk, ok := br.PubSub.(contrib.BulkSubscriber); ok && s.BulkSubscribe.Enabled {
		return PullBatches(ctx, func(ctx context.Context, handler contrib.BulkHandler) error {
			return bulk.BulkSubscribe(ctx, req, handler)
		})
	}
	return Pull(ctx, func(ctx context.Context, handler contrib.Handler) error { return br.Subscribe(ctx, req, handler) })
}
