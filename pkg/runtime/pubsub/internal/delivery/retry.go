package delivery

import (
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventtarget"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// failure describes a failed attempt, with everything that decide needs to choose the next action.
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
	// fromDeadLetterTopic says that the event has come from the dead-letter topic.
	fromDeadLetterTopic bool
	// rejectable says that the driver has set Delivery.Reject, so that the broker can dead-letter or drop the event.
	rejectable bool
}

// newFailure describes the failed attempt with the number count, for an event of the subscription.
func newFailure(br *broker.Broker, s *subscription.Subscription, err error, count int) failure {
	return failure{
		err: err, count: count, declared: br.DeclaredRetries(),
		deadLetters: s.DeadLetterTopic != "", ordered: s.OrderedBy != nil,
		redelivery: br.Redelivery, volatile: br.Volatile,
	}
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
	// waitForApp keeps the event in the sidecar until the app is back. No other event could be delivered either.
	waitForApp
	// keep keeps the event in the sidecar, which redelivers it after a backoff delay.
	keep
	// postpone returns the event to the broker, which redelivers it after a backoff delay.
	postpone
)

// decide returns what happens to a failed event, and so whether the broker, the sidecar or nobody tries again. declared
// says that the backoff delay comes from the user's retry policy, or from awaitInstance.
//
// For example, with 3 declared retries and a dead-letter topic, failures 1 to 3 are retried, and failure 4 makes a dead
// letter. Without a dead-letter topic, the retries go on with the default backoff, unless the driver can reject the
// event or the broker is volatile.
func decide(f failure) (next action, declared bool) {
	unwanted := eventdrop.ReasonOf(f.err) != ""
	switch {
	case AppUnavailable(f.err):
		return waitForApp, false
	case unwanted && f.fromDeadLetterTopic, errors.Is(f.err, eventtarget.ErrRunning): // a rule names an id so that the workflow starts only once
		return drop, false
	case (unwanted || unusable(f.err)) && f.deadLetters:
		return deadLetter, false
	case unwanted:
		return drop, false
	}
	declared = f.awaitsInstance() || f.hasDeclaredRetry()
	// A missing gRPC callback never uses up the retries, because the next version of the app may have the callback.
	exhausted := !declared && !errors.Is(f.err, errUnimplemented)
	switch {
	case exhausted && f.deadLetters:
		return deadLetter, false
	case exhausted && f.rejectable:
		return reject, false
	case exhausted && f.volatile && f.declared != nil:
		return drop, false
	case f.ordered: // later events must not overtake the failed event
		return keep, declared
	case f.redelivery == broker.Never:
		return keep, declared
	case f.redelivery == broker.Uncounted && declared: // only the sidecar can count the attempts
		return keep, declared
	}
	return postpone, declared
}

// awaitInstance is the retry policy for an event whose workflow instance does not exist yet. The delays double from 100
// ms to 10 s, and add up to 5 minutes. The policy counts retries and ignores the event's age, because an event from a
// backlog can be old at its first attempt.
var awaitInstance = resiliency.Policy{MaxRetries: 36, Wait: func(retry int) time.Duration {
	return min(100*time.Millisecond<<min(retry-1, 10), 10*time.Second)
}}

// quietAwaits is after how many attempts the sidecar warns that an event's workflow instance does not exist. That takes
// about 13 seconds.
const quietAwaits = 8

// awaitsInstance reports whether the event is for a workflow instance that does not exist yet, and has retries left to
// wait for it.
func (f failure) awaitsInstance() bool {
	return errors.Is(f.err, eventtarget.ErrNoInstance) && f.count <= awaitInstance.MaxRetries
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
