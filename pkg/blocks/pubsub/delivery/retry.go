package delivery

import (
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// failure describes a failed attempt to deliver an event, with all that is needed to choose between retrying,
// dead-lettering and dropping the event.
type failure struct {
	err error
	// count is how often the event has failed, including this attempt.
	count int
	// declared is the user's retry policy, or nil.
	declared *resiliency.Policy
	// deadLetters says that the subscription has a dead-letter topic, and ordered that it keeps events in order.
	deadLetters, ordered bool
	// redelivery says whether the broker can deliver a failed event again. volatile says that the broker stores no events.
	redelivery broker.Redelivery
	volatile   bool
	// fromDeadLetterTopic says that the event has come from the subscription's own dead-letter topic, as when the
	// wildcard "orders.*" matches "orders.dead".
	fromDeadLetterTopic bool
	// rejectable says that the driver has set Delivery.Reject, so that the broker can dead-letter or drop the event.
	rejectable bool
	// excused says that an overload may have caused the failure, and that the event has an excuse left.
	excused bool
}

// newFailure describes an attempt that has failed with err. count is how often the event has failed, including this
// attempt.
func newFailure(br *broker.Broker, s *subscription.Subscription, err error, count int) failure {
	f := failure{
		err: err, count: count, declared: br.DeclaredRetries(),
		deadLetters: s.DeadLetterTopic != "", ordered: s.OrderedBy != nil,
		redelivery: br.Redelivery, volatile: br.Volatile,
	}
	if s.Broadcast { // the broker stores nothing for this replica
		f.redelivery = broker.Never
		f.volatile = true
	}
	return f
}

// action is what happens to an event after an attempt.
type action int

const (
	// accept acknowledges an event that was handled.
	accept action = iota + 1
	// discard acknowledges the event without delivering it, because the user has reset a test.
	discard
	// drop reports the event as lost, and then acknowledges it.
	drop
	// deadLetter publishes the event to the dead-letter topic, and then acknowledges it.
	deadLetter
	// reject lets the broker move the event to its own dead-letter queue, or drop it.
	reject
	// waitForApp keeps the event in the sidecar until the unavailable app, actor or workflow is back, or an overload
	// has passed. The wait uses up no retry.
	waitForApp
	// keep keeps the event in the sidecar, which redelivers it after a backoff delay.
	keep
	// postpone returns the event to the broker, which redelivers it after a backoff delay.
	postpone
)

// decide returns what happens to a failed event, and so whether the broker, the sidecar or nobody tries again. declared
// says that the delay before the retry is not the default backoff: it comes from the user's retry policy, or from the
// policy that waits for a missing workflow instance.
//
// For example, with a policy of 3 retries and a dead-letter topic, failures 1 to 3 are retried, and failure 4 makes a
// dead letter. Without a dead-letter topic, the retries go on with the default backoff, unless the driver can reject
// the event or the broker stores no events.
func decide(f failure) (next action, declared bool) {
	unwanted := events.DropReasonOf(f.err) != ""
	switch {
	case AppUnavailable(f.err), f.excused:
		return waitForApp, false
	case unwanted && f.fromDeadLetterTopic, errors.Is(f.err, events.ErrRunning):
		// An unwanted event from the dead-letter topic is dropped, because as a dead letter it would come back without
		// end. An event that would start an already running workflow instance is dropped too, because a rule sets the
		// instance ID precisely so that the workflow starts only once.
		return drop, false
	case errors.Is(f.err, errNoHandler), errors.Is(f.err, errRule) && f.fromDeadLetterTopic:
		// Another version of the app may have the handler, so the event uses up no retry. The event that fails a rule
		// would come back without end as a dead letter.
		return f.retrier(false), false
	case (unwanted || unusable(f.err)) && f.deadLetters:
		return deadLetter, false
	case unwanted:
		return drop, false
	}
	declared = f.awaitsInstance() || f.hasDeclaredRetry()
	exhausted := !declared
	switch {
	case exhausted && f.deadLetters:
		return deadLetter, false
	case exhausted && f.rejectable:
		return reject, false
	case exhausted && f.volatile && f.declared != nil:
		return drop, false
	}
	return f.retrier(declared), declared
}

// retrier returns keep if the sidecar must retry the event, and postpone if the broker can. declared is the result of
// decide.
func (f failure) retrier(declared bool) action {
	switch {
	case f.ordered:
		// The sidecar retries an ordered event itself, because later events would overtake one returned to the broker.
		return keep
	case f.redelivery == broker.Never:
		return keep
	case f.redelivery == broker.Uncounted && declared:
		// This broker does not count deliveries, so the sidecar keeps the event to enforce the policy's number of
		// retries.
		return keep
	}
	return postpone
}

// awaitRelease is the retry policy for an event that waits for a change of the app or the Subscription. For about three
// minutes, which cover a rollout, it has the default backoff. Then it slows down, because the backlog of a version that
// was rolled back may wait for days.
var awaitRelease = resiliency.Policy{MaxRetries: -1, Wait: func(retry int) time.Duration {
	const quickRetries, slowPause = 25, time.Minute
	if retry <= quickRetries {
		return backoff.Persistent(retry)
	}
	return backoff.Jitter(slowPause)
}}

// awaitInstance is the retry policy for an event whose workflow instance does not exist yet. The delays double from 100
// ms to 10 s, and add up to 5 minutes. The policy counts retries and ignores the event's age, because an event from a
// backlog can be old at its first attempt.
var awaitInstance = resiliency.Policy{MaxRetries: 36, Wait: func(retry int) time.Duration {
	return min(100*time.Millisecond<<min(retry-1, 10), 10*time.Second)
}}

// quietAwaits is the number of failed attempts after which the sidecar warns that an event's workflow instance does not
// exist. These attempts take about 13 seconds.
const quietAwaits = 8

// awaitsInstance reports whether the event is for a workflow instance that does not exist yet, and has retries left to
// wait for it.
func (f failure) awaitsInstance() bool {
	return errors.Is(f.err, events.ErrNoInstance) && f.count <= awaitInstance.MaxRetries
}

// hasDeclaredRetry reports whether the user's policy allows another attempt.
func (f failure) hasDeclaredRetry() bool {
	p := f.declared
	if p == nil {
		return false
	}
	if p.MaxRetries >= 0 && f.count > p.MaxRetries {
		return false
	}
	return p.Retryable == nil || p.Retryable(f.err)
}
