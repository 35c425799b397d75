package delivery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// event is a message from the broker together with the state of its delivery to the app. Only one goroutine at a time
// uses an event, so the fields need no lock.
type event struct {
	Arrival
	consumer *Consumer
	delivery *broker.Delivery
	// recipient is the app chosen for the current or last attempt: the sidecar's own, or a developer's under
	// "dapr run --join".
	recipient recipient
	// release gives up the event's slot in the app's concurrency limit, and is nil while the event holds none.
	release func(failed bool)
	// permits allow the event's next attempt under the subscription's rate and maxConcurrent, which all replicas share.
	// An event holds permits only while the event also holds a slot in this sidecar's concurrency limit.
	permits limiter.Permits
	// permitsOf is the version of rate and maxConcurrent under which the event was admitted, or nil. After a reload
	// changes those limits, the event must be admitted again.
	permitsOf *limitSet
	// ticket is the event's place among the events for the same actor or workflow instance, or nil if it is in no such
	// queue.
	ticket *ticket
	// unsubscribe ends the subscription at the broker, which can then redeliver all unacknowledged events.
	unsubscribe context.CancelCauseFunc
	// lastTraceParent identifies the span of the last attempt, and is empty if no attempt had a span.
	lastTraceParent string
	// attempts is how often the event has failed. Attempts that have not reached the app do not count.
	attempts int
	// outage counts the attempts in a row that have not reached the app.
	outage appOutage
	// excuses counts the failures during an overload, which have used up no retry.
	excuses admission.Excuses
	// routed says that an attempt has evaluated the routing rules for this event, so that retries do not report the
	// same failing rule again.
	routed bool
	// leftToPod says that a session of "dapr run --join" has no route for the event, so the pod's own app gets the
	// event.
	leftToPod bool
	// settled says that the event was handled, dead-lettered or dropped.
	settled bool
}

// slowResponse is how long the app may take to respond before the sidecar logs a warning.
const slowResponse = 30 * time.Second

var errExpired = events.Drop(events.Expired, "the event has expired")

// process delivers the event, and then acknowledges the event or leaves it for the broker to redeliver. ctx ends with
// the subscription.
func (e *event) process(ctx context.Context) {
	defer e.releaseSlot(false)
	defer e.leaveQueue()
	// A push-based driver can cancel one delivery while the subscription goes on, as in a rebalance of Kafka.
	eventCtx := ctx
	if h := e.delivery.Handler(); h != nil {
		var cancel context.CancelFunc
		eventCtx, cancel = context.WithCancel(ctx)
		defer cancel()
		stopWatching := context.AfterFunc(h.Ctx, cancel)
		defer stopWatching()
		defer h.FinishIfCanceled()
		if h.Ctx.Err() != nil {
			// The driver has already canceled this delivery, but AfterFunc cancels eventCtx asynchronously. Without
			// this check, the event could reach the app ahead of an earlier event whose delivery the driver has
			// canceled too.
			return
		}
	}
	if eventCtx.Err() != nil {
		return
	}
	start := time.Now()
	o := e.deliver(ctx, eventCtx)
	e.leaveQueue()
	e.releaseSlot(false)
	e.settle(ctx, o, start)
}

// deliver sends the event to the app, with retries. An event is dropped instead if a wildcard subscription has matched
// one of the component's protectedTopics that the app may not receive.
//
// ctx ends with the subscription. eventCtx also ends when the driver cancels this one delivery, and no attempt begins
// after that.
func (e *event) deliver(ctx, eventCtx context.Context) outcome {
	c := e.consumer
	if e.Topic != c.topic && !c.broker.Scopes.MayReceive(e.Topic, c.broker.Matches) {
		return outcome{action: drop, cause: events.Drop(events.ProtectedTopic, "its topic "+e.Topic+" is one of the protectedTopics")}
	}
	if e.delivery.Failures == 0 {
		c.manager.o.Tap.Received(broker.TopicName{PubSub: c.broker.Name, Topic: c.topic}, e.CloudEvent)
	}
	o := e.sendWithRetries(ctx, eventCtx, e.delivery.Failures)
	if o.action != accept {
		return o
	}
	return c.hooks.afterSuccess(ctx, eventCtx, e)
}

// sendWithRetries sends the event until an attempt succeeds, the sidecar gives up, or the next retry is left to the
// broker. failures is how often the event has failed before.
func (e *event) sendWithRetries(ctx, eventCtx context.Context, failures int) outcome {
	c := e.consumer
	for {
		if !e.awaitTarget(eventCtx) {
			return outcome{}
		}
		if err := e.acquireSlot(eventCtx); err != nil {
			return outcome{}
		}
		pass, err := c.pace.Enter(eventCtx)
		if err != nil {
			return outcome{}
		}
		s := c.current.Load()
		start := time.Now()
		if c.hooks.discardsEvents() {
			pass.Leave(true)
			return outcome{action: discard}
		}
		retries := e.recipient.slots(c).retries
		retries.begin(e.retryID(retries, failures))
		err = e.recordedAttempt(ctx, s)
		pass.Leave(err != nil)
		e.releasePermits()
		if c.batcher != nil {
			c.batcher.stopWaitingFor(e.Arrival)
		}
		if err == nil {
			return outcome{action: accept}
		}
		if to, ok := e.recipient.(sessionApp); ok && errors.Is(err, join.ErrNoRoute) {
			e.leaveToPod(to.session)
			continue
		}
		f := newFailure(c.broker, s, err, failures+1)
		f.rejectable = e.delivery.Reject != nil
		f.fromDeadLetterTopic = e.Topic == s.DeadLetterTopic
		mayRepeat := errors.Is(err, admission.ErrBusy) || !f.declared.Forbids(err) // a refused event has not reached its handler
		f.excused = !AppUnavailable(err) && mayRepeat && e.excuses.Cover(err)
		next, declared := decide(f)
		if next != waitForApp {
			e.attempts = f.count
			e.leaveQueue()
		}
		responded := next == drop && droppedByApp(err)
		if ctx.Err() != nil && !responded {
			// The end of the subscription may have caused the failure, so the event stays unacknowledged for
			// redelivery.
			return outcome{}
		}
		if next == drop || next == deadLetter || next == reject {
			e.releaseSlot(next == deadLetter)
			return outcome{action: next, cause: err, subscription: s}
		}
		e.logRetry(f)
		if next == waitForApp {
			e.waitForApp(eventCtx, err)
			continue
		}
		failures++
		e.outage = appOutage{}
		c.tracker.setOutage(e, nil)
		took := time.Since(start)
		delay := e.retryDelay(f, declared, took)
		c.report.Symptoms.NoteRetry(c.subject(), e.item(), diagnostics.Retry{Attempts: failures, Within: delay + took})
		e.releaseSlot(true)
		if next == postpone {
			err = e.delivery.Postpone(delay)
			if err == nil {
				return outcome{}
			}
			e.warn("the broker cannot take a failed event back, so the sidecar keeps it", "error", c.broker.Secrets.Err(err))
		}
		c.hooks.sleep(eventCtx, e, failures, delay, err)
	}
}

// attempt sends the event once, in a span that continues the publisher's trace. When ctx ends, a running call is
// canceled only after a grace period, so that the app can finish its work.
func (e *event) attempt(ctx context.Context, s *subscription.Subscription) (err error) {
	c := e.consumer
	if e.Expired(c.hooks.now) {
		return errExpired
	}
	callCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	r, err := e.route(callCtx, s)
	if err != nil {
		return err
	}
	refund, err := e.beginPermits(ctx)
	if err != nil {
		return err
	}
	defer func() {
		if !hasReached(r, err) {
			refund()
		}
	}()
	stopFollowing := e.followLimits(callCtx)
	defer stopFollowing()
	// The call is canceled a grace period after the subscription has ended. The sidecar subscribes to the topic again
	// only when all calls have returned, so an app that never responds would otherwise block the topic.
	stopWatching := context.AfterFunc(ctx, func() { c.manager.o.AfterGrace(graceOf(r, c.manager.o.Grace), cancel) })
	defer stopWatching()
	slowWarning := time.AfterFunc(slowResponse, func() { e.warn(fmt.Sprintf("the app has not responded to an event for %s", slowResponse)) })
	defer slowWarning.Stop()

	// The event is copied, because each attempt sends its own trace context.
	sent := *e.CloudEvent
	if t := c.report.Tracer; t.On() {
		var link tracing.Link
		var span trace.Span
		callCtx, link, span = t.Start(callCtx, trace.SpanKindConsumer, "pubsub/"+c.topic, tracing.Link(e.Trace),
			attribute.String("messaging.system", "pubsub"), attribute.String("messaging.destination.name", e.Topic))
		sent.Trace = envelope.Trace(link)
		e.lastTraceParent = link.Parent
		defer func() { tracing.End(span, err) }()
	}
	policies := attemptPolicies(c.broker, s)
	send := func(ctx context.Context) error { return e.sendToTarget(ctx, r, sent.Trace) }
	if r.Target == nil {
		callCtx, policies = e.recipient.prepareCall(callCtx, policies)
		send = func(ctx context.Context) error {
			return e.sendToApp(ctx, s, r.Path, Arrival{&sent, e.number, e.source})
		}
	} else if c.batcher != nil {
		// An event for an actor or a workflow is sent alone, so the bulk request to the app must not wait for it.
		c.batcher.stopWaitingFor(e.Arrival)
	}
	policies.Fault = c.hooks.beforeCall(e)
	overload := c.manager.o.Load.Watch()
	return outbound.Do(callCtx, policies, 0, func(ctx context.Context) error {
		err := send(ctx)
		if err == nil || concernsOnlyTheEvent(err) || AppUnavailable(err) {
			return err
		}
		return overload.Excuse(err)
	})
}

// waitForApp waits after an attempt that has not reached the app, actor or workflow. The event usually keeps its
// concurrency slot, so that the consumer stops reading events that could not be delivered either.
//
// An event for an unavailable actor or workflow frees its slot if the subscription has other routes, or if only that
// one instance is blocked, because later events may then succeed. So does an event that has failed during an overload.
func (e *event) waitForApp(ctx context.Context, err error) {
	if !AppUnavailable(err) {
		e.releaseSlot(true)
		e.excuses.Pause(ctx, e.consumer.manager.o.Load)
		return
	}
	if errors.Is(err, events.ErrUnavailable) {
		e.consumer.tracker.setOutage(e, err)
		if len(e.consumer.current.Load().RouteTable) > 1 || errors.Is(err, events.ErrBlocked) {
			e.releaseSlot(true)
			queued := e.consumer.queues.stepBack(e.ticket)
			if !queued {
				e.recipient.waitInOutage(ctx, e, err)
			}
			return
		}
	}
	waiting := &e.recipient.slots(e.consumer).waitingForApp
	waiting.Add(1)
	defer waiting.Add(-1)
	e.recipient.waitInOutage(ctx, e, err)
}

// retryDelay returns the time until the next attempt, and reports the retry to the policy. took is the duration of the
// failed attempt.
func (e *event) retryDelay(f failure, declared bool, took time.Duration) time.Duration {
	policy := &resiliency.Persistent
	switch {
	case f.awaitsInstance():
		policy = &awaitInstance
	case awaitsRelease(f.err) && !declared:
		policy = &awaitRelease
	case declared:
		policy = f.declared
	}
	slots := e.recipient.slots(e.consumer)
	delay := slots.retries.reserve(e.retryID(slots.retries, f.count), policy.Wait(f.count), slots.share(took))
	if policy.OnRetry != nil {
		policy.OnRetry(f.err, delay)
	}
	return delay
}

// retryID returns the ID under which retrySchedule measures how late the event's retry begins, after the given number
// of failures. The zero ID turns the measurement off. It is returned for a first attempt, and on the virtual time of
// "dapr test", where a delay says nothing about real load.
func (e *event) retryID(r *retrySchedule, failures int) retryID {
	if failures == 0 || e.consumer.broker.VirtualTime {
		return retryID{}
	}
	id := e.delivery.ID
	if id == "" {
		id = e.ID()
	}
	return r.id(id, failures)
}

// acquireSlot waits until the receiving app has room for the event, and the subscription's rate and maxConcurrent allow
// an attempt. A "dapr run --join" session can begin or end during each wait, so the loop picks the recipient again. It
// fails only if ctx ends.
func (e *event) acquireSlot(ctx context.Context) error {
	c := e.consumer
	for ctx.Err() == nil {
		if r := e.pickRecipient(); r != e.recipient {
			e.releaseSlot(false)
			e.recipient = r
		}
		c.tracker.setAdmitted(e, !e.lacksPermits())
		switch {
		case e.release == nil:
			e.release = e.recipient.slots(c).acquire(ctx, func() { e.recipient.logSaturated(c) })
		case e.lacksPermits():
			e.renewPermits(ctx)
		default:
			return nil
		}
	}
	return ctx.Err()
}

func (e *event) releaseSlot(failed bool) {
	e.releasePermits()
	if e.release != nil {
		e.release(failed)
		e.release = nil
	}
}

// logRetry logs why an event is redelivered.
func (e *event) logRetry(f failure) {
	err := f.err
	switch {
	case errors.Is(err, errRetry), errors.Is(err, events.ErrNoInstance) && f.count < quietAwaits:
		e.log(slog.LevelDebug, "event is sent again", "reason", err)
	case errors.Is(err, errclass.AppAway):
		e.logLimited(slog.LevelInfo, "event is sent again", "error", err)
	case errors.Is(err, errNoHandler):
		e.log(e.consumer.waitingLog.Level(), "event waits for a version of the app that handles it", e.failureAttributes("error", err)...)
	case unusable(err):
		const advice = "correct its rule, or give it a deadLetterTopic"
		e.log(e.consumer.waitingLog.Level(), "event is sent again, but will fail until the Subscription changes: "+advice, "error", err)
	case errors.Is(err, events.ErrUnavailable):
		e.warn("event waits for its target", "error", err)
	case f.excused:
		e.warnOfFailure("event has failed during an overload, so it is sent again without using up a retry", err)
	case errors.Is(err, outbound.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		e.warn("event is sent again, because the app has not responded in time: raise the declared timeout, or the limit of the component, such as processingTimeout for Redis")
	default:
		e.warnOfFailure("event is sent again", err)
	}
}

// warnOfFailure is warn for a failed attempt.
func (e *event) warnOfFailure(message string, err error) {
	e.warn(message, e.failureAttributes("error", err)...)
}

func (e *event) warn(message string, args ...any) { e.logLimited(slog.LevelWarn, message, args...) }

// logLimited logs a line about the event. Every event of a topic can cause the same line, so those above a rate limit
// get the debug level.
func (e *event) logLimited(level slog.Level, message string, args ...any) {
	if !e.consumer.warnLimit.Allow() {
		level = slog.LevelDebug
	}
	e.log(level, message, args...)
}

func (e *event) log(level slog.Level, message string, args ...any) {
	c := e.consumer
	ctx := context.Background()
	if c.report.Log.Enabled(ctx, level) {
		c.report.Log.Log(ctx, level, message, append([]any{"component", c.broker.Name, "topic", c.topic, "id", e.ID()}, args...)...)
	}
}

// attemptPolicies returns the resiliency policies for one attempt: the timeout and the circuit breaker. The user's
// retry policy is left out, because the function decide applies that policy between attempts, and may leave the retry
// to the broker.
func attemptPolicies(br *broker.Broker, s *subscription.Subscription) *outbound.Target {
	target := &outbound.Target{Final: concernsOnlyTheEvent}
	if s.OrderedBy == nil {
		target.Timeout = br.TimeLimit
	}
	if p := br.AppTarget.Declared(); p != nil {
		once := *p
		once.Retry = nil
		target.Declared = func() *resiliency.Policies { return &once }
	}
	return target
}

// graceOf returns how long an attempt on the route may go on after its subscription has ended. period is the grace
// period of a shutdown, after which the sidecar reports that the app has not responded. An attempt that waits for an
// actor or a workflow must end earlier, or the report would wrongly blame the app.
//
// With a period of 8 s, a call of the app gets 9 s, an actor 6 s, and a workflow 1 s.
func graceOf(r *subscription.Route, period time.Duration) time.Duration {
	switch {
	case r.Target == nil:
		return period + time.Second
	case r.Target.Kind == pubsubrule.InvokeActor:
		return period * 3 / 4
	}
	// Canceling a call to a workflow early is safe, because the workflow deduplicates the redelivered event.
	return min(time.Second, period/2)
}
