package pubsub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/joined"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/sessions"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// event is a delivery on its way to the app. One goroutine uses it at a time.
type event struct {
	*cloudEvent
	consumer *consumer
	delivery *Delivery
	// session is the session of "dapr run --join" whose slot the event has, or last had. Nil means the pod's app.
	session *sessions.Session
	// release frees the slot of the event. It is nil while the event has none.
	release func(failed bool)
	// unsubscribe hands all events of the subscription back to the broker.
	unsubscribe context.CancelCauseFunc
	// lastTraceParent is the traceparent of the last attempt, if that had a span.
	lastTraceParent string
}

// The results of an event in the metrics.
const (
	statusSuccess = "success"
	statusRetry   = "retry"
	statusDrop    = "drop"
)

// slowAnswer is when the log mentions that the app does not answer.
const slowAnswer = 30 * time.Second

// longOutage is how long the sidecar keeps events for an app that does not listen.
const longOutage = 5 * time.Second

var errExpired = errors.New("the event has expired")

// acquireSlot waits for a slot of the process that gets the event. A session can begin or end meanwhile.
func (e *event) acquireSlot(ctx context.Context) bool {
	for ctx.Err() == nil {
		if session := e.pickSession(); session != e.session {
			e.releaseSlot(false)
			e.session = session
		}
		if e.release != nil {
			return true
		}
		saturated := e.consumer.logSaturated
		if e.session != nil {
			saturated = func() {} // the topic goes on
		}
		e.release = e.consumer.slotsOf(e.session).acquire(ctx, saturated)
	}
	return false
}

func (e *event) releaseSlot(failed bool) {
	if e.release != nil {
		e.release(failed)
		e.release = nil
	}
}

// process acknowledges the event only if the app or the dead-letter topic has it, or if the app does not
// want it. ctx ends with the subscription.
func (e *event) process(ctx context.Context) {
	defer e.releaseSlot(false)
	c, wanted := e.consumer, ctx
	if h := e.delivery.handler; h != nil {
		var cancel context.CancelFunc
		wanted, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(h.ctx, cancel)()
		defer func() {
			if err := h.ctx.Err(); err != nil {
				h.answer(err)
			}
		}()
	}
	if wanted.Err() != nil {
		return
	}
	start := time.Now()
	status := e.deliver(ctx, wanted)
	e.releaseSlot(false)
	c.block.metrics.receive(c.broker.name, c.topic, status, start)
	if status == statusRetry {
		return
	}
	if err := e.delivery.Acknowledge(); err != nil {
		e.warn("cannot acknowledge an event, which will arrive again", "error", c.broker.secrets.Err(err))
	}
}

// deliver sends the event to the app until it is done or back at the broker. No attempt begins after wanted
// has ended, which can be earlier than ctx.
func (e *event) deliver(ctx, wanted context.Context) (status string) {
	c := e.consumer
	if e.topic != c.topic && !c.broker.scopes.mayReceive(e.topic, c.broker.Matches) {
		e.log(slog.LevelDebug, "event withheld, because its topic "+e.topic+" is one of the protectedTopics")
		return statusDrop
	}
	if e.delivery.Failures == 0 {
		c.block.watchers.received(topicName{c.broker.name, c.topic}, e.cloudEvent)
	}
	var outage appOutage
	var again bool // the app has had the event, and a fault repeats it
	for count := e.delivery.Failures; e.acquireSlot(wanted); {
		s, start := c.current.Load(), time.Now()
		if c.broker.hooks != nil && c.broker.hooks.Drops(c.broker.natsURL) {
			return statusDrop
		}
		err := e.attempt(ctx, s)
		if err == nil && !again && e.duplicated(ctx, s) {
			again, count = true, 0
			continue
		}
		if err == nil {
			return statusSuccess
		}
		f := failure{
			err: err, count: count + 1, declared: c.broker.declaredRetries(), deadLetters: s.DeadLetterTopic != "", ordered: s.orderedBy != nil,
			redelivery: c.broker.Redelivery, volatile: c.broker.Volatile,
		}
		next, declared := decide(f)
		if ctx.Err() != nil && (next != drop || !errors.Is(err, errDropped)) {
			break // the stop may be the cause of the failure
		}
		e.logFailure(next, s, err)
		switch next {
		case drop:
			return statusDrop
		case deadLetter:
			e.releaseSlot(true)
			return e.deadLetter(ctx, s, err)
		case waitForApp:
			e.waitForApp(wanted, &outage, err)
			continue
		}
		count, outage = count+1, appOutage{}
		pause := e.retryDelay(f, declared, time.Since(start))
		e.releaseSlot(true)
		if c.broker.virtualTime {
			c.tracker.sleepVirtual(wanted, e, count, pause, err)
			continue
		}
		if next == postpone {
			if err = e.delivery.Postpone(pause); err == nil {
				break
			}
			e.warn("the broker cannot take a failed event back, so the sidecar keeps it", "error", c.broker.secrets.Err(err))
		}
		c.tracker.sleepReal(wanted, e, count, pause, err)
	}
	return statusRetry
}

// appOutage is a series of attempts that have not reached the app.
type appOutage struct {
	attempts int
	since    time.Time
}

// waitForApp waits before the next attempt. The event keeps its slot, so that no more events are read.
func (e *event) waitForApp(ctx context.Context, outage *appOutage, err error) {
	c := e.consumer
	waiting := &c.slotsOf(e.session).waitingForApp
	waiting.Add(1)
	defer waiting.Add(-1)
	if e.session != nil {
		joined.Wait(ctx, e.session)
		return
	}
	if outage.attempts++; outage.attempts == 1 {
		outage.since = time.Now()
	}
	if c.broker.Durable && errors.Is(err, app.ErrNotListening) && time.Since(outage.since) >= longOutage {
		e.unsubscribe(errAppUnavailable)
	}
	backoff.Sleep(ctx, resiliency.Persistent.Wait(outage.attempts))
}

// retryDelay returns the time until the next attempt.
func (e *event) retryDelay(f failure, declared bool, took time.Duration) time.Duration {
	policy := &resiliency.Persistent
	if declared {
		policy = f.declared
	}
	pause := max(policy.Wait(f.count), e.consumer.slotsOf(e.session).minRetryDelay(took))
	if policy.OnRetry != nil {
		policy.OnRetry(f.err, pause)
	}
	return pause
}

// logFailure says in the log what happens after a failure.
func (e *event) logFailure(next action, s *subscription, err error) {
	switch {
	case errors.Is(err, errNoRoute):
		e.log(slog.LevelDebug, "event dropped", "reason", err)
	case next == deadLetter:
		e.log(slog.LevelWarn, "event moved to the dead-letter topic "+s.DeadLetterTopic, "reason", err)
	case errors.Is(err, errDropped), errors.Is(err, errExpired):
		e.log(slog.LevelWarn, "event dropped", "reason", err)
	case next == drop:
		e.log(slog.LevelWarn, "event dropped after all declared retries", "error", err)
	case errors.Is(err, errRetry):
		e.log(slog.LevelDebug, "event is sent again", "reason", err)
	case errors.Is(err, outbound.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		e.warn("event is sent again, because the app has not answered in time: raise the declared time-out, or the limit of the component, such as processingTimeout for Redis")
	default:
		e.warn("event is sent again", "error", err)
	}
}

// warn logs something that can happen to each of many events again and again.
func (e *event) warn(message string, args ...any) {
	level := slog.LevelDebug
	if e.consumer.warnLimit.Allow() {
		level = slog.LevelWarn
	}
	e.log(level, message, args...)
}

func (e *event) log(level slog.Level, message string, args ...any) {
	c, ctx := e.consumer, context.Background()
	if c.block.log.Enabled(ctx, level) {
		c.block.log.Log(ctx, level, message, append([]any{"component", c.broker.name, "topic", c.topic, "id", e.id()}, args...)...)
	}
}

// attempt sends the event to the app once, in a span that continues the trace of the publisher. The call goes
// on after ctx has ended.
func (e *event) attempt(ctx context.Context, s *subscription) (err error) {
	c := e.consumer
	if e.expired(c.broker.hooks) {
		return errExpired
	}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	path, err := s.route(running, e.cloudEvent)
	if err != nil {
		return err
	}
	// An app that never answers must not block the next subscription. When the sidecar ends, it
	// notices such an app itself after the grace period.
	defer context.AfterFunc(ctx, func() { time.AfterFunc(c.block.o.Grace+time.Second, cancel) })()
	defer time.AfterFunc(slowAnswer, func() { e.warn(fmt.Sprintf("the app has not answered an event for %s", slowAnswer)) }).Stop()
	sent := *e.cloudEvent
	if t := c.block.o.Tracer; t.On() {
		var link tracing.Link
		var span trace.Span
		running, link, span = t.Start(running, trace.SpanKindConsumer, "pubsub/"+c.topic, tracing.Link(e.trace),
			attribute.String("messaging.system", "pubsub"), attribute.String("messaging.destination.name", e.topic))
		sent.trace, e.lastTraceParent = Trace(link), link.Parent
		defer func() { tracing.End(span, err) }()
	}
	target := c.broker.deliveryTarget(s)
	if e.session != nil {
		target = new(outbound.Target) // a breakpoint must not run into a time-out, or open the pod's circuit breaker
	}
	if e.session != nil || c.sessionSlots != nil && c.block.o.Sessions.IsHolder() {
		running = joined.With(running, e.session)
	}
	if !s.internal {
		target.Fault = outbound.Inject(c.broker.hooks, testhooks.Site{Name: e.topic})
	}
	return outbound.Do(running, target, 0, func(ctx context.Context) error { return c.send(ctx, s, path, &sent) })
}

// deadLetter publishes the message to the dead-letter topic. It tries again until that works, or until ctx ends.
func (e *event) deadLetter(ctx context.Context, s *subscription, reason error) (status string) {
	c, m := e.consumer, e.message
	data := m.Data
	if id := e.id(); c.broker.IgnoresKnownIDs && !s.raw && id != "" && e.text(contrib.SpecVersionField) != "" {
		if renamed, err := completeEnvelope(m.Data, nil, map[string]string{contrib.IDField: id + "-" + s.DeadLetterTopic}); err == nil {
			data = renamed
		}
	}
	err := outbound.Do(ctx, &outbound.Target{Retry: resiliency.Persistent}, 0, func(ctx context.Context) error {
		err := c.block.send(ctx, c.broker, &contrib.PublishRequest{
			Data: data, Topic: s.DeadLetterTopic, Metadata: e.withOrigin(reason), ContentType: m.ContentType,
		})
		if err != nil {
			c.block.log.Error("cannot publish to the dead-letter topic; trying again", "component", c.broker.name, "topic", s.DeadLetterTopic, "error", err)
		}
		return err
	})
	if err != nil {
		return statusRetry
	}
	return statusDrop
}
