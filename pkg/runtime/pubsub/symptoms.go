package pubsub

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/eventrule"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventtarget"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/observability/diagnostics"
)

// slowHandler is how long the app may work on events without finishing one before their backlog counts as stopped.
const slowHandler = 5 * time.Minute

// progress says whether the events of a consumer move. Its zero value works.
type progress struct {
	// running counts the attempts that have no result yet.
	running atomic.Int64
	// moved is when the consumer began, or last gave an event back as done. began is when running last rose from
	// zero. Both are in Unix nanoseconds.
	moved, began atomic.Int64
	// limited counts the waits for the subscription's limits. limitMoved is when it last rose from zero, or fell.
	limited, limitMoved atomic.Int64
	// failure is the last one since moved, or nil.
	failure atomic.Pointer[error]
}

func (p *progress) move() {
	p.moved.Store(time.Now().UnixNano())
	p.failure.Store(nil)
}

func (c *consumer) subject() symptom.Subject {
	return symptom.Subject{Kind: symptom.Events, Name: c.broker.name, Topic: c.topic}
}

// recordedAttempt calls attemptAsListed and records the result in the sidecar's symptoms.
func (e *event) recordedAttempt(ctx context.Context, s *subscription) error {
	c := e.consumer
	if c.progress.running.Add(1) == 1 {
		c.progress.began.Store(time.Now().UnixNano())
	}
	defer c.progress.running.Add(-1)
	err := e.attemptAsListed(ctx, s)
	if err == nil || ctx.Err() != nil {
		return err
	}
	e.recordFailure(err)
	return err
}

// recordFailure notes why the event cannot be settled yet.
func (e *event) recordFailure(err error) {
	c := e.consumer
	c.progress.failure.Store(&err)
	backPressure := errors.Is(err, eventtarget.ErrBacklog) && c.queues.stoppedFor(e.ticket) < symptom.Patience
	if !backPressure {
		c.block.o.Symptoms.Record(c.subject(), e.id(), err)
	}
}

// recordSettled ends the failures of an event. Dropped events and dead letters are symptoms of their own.
func (e *event) recordSettled() {
	c := e.consumer
	c.progress.move()
	if c.block.o.Symptoms.Failing() { // finding the ID takes time
		c.block.o.Symptoms.Record(c.subject(), e.id(), nil)
	}
}

// listProgress returns the state of each running consumer.
func (b *Block) listProgress() (all []symptom.Subscription) {
	b.running.mu.Lock()
	defer b.running.mu.Unlock()
	for _, c := range b.running.all {
		p := &c.progress
		s := symptom.Subscription{PubSub: c.broker.name, Topic: c.topic}
		moved := time.Unix(0, p.moved.Load())
		s.Moving = time.Since(moved) < symptom.Patience
		switch failure := p.failure.Load(); {
		case s.Moving:
		case failure != nil:
			s.Error = (*failure).Error()
		case p.running.Load() > 0:
			s.Moving = min(time.Since(moved), time.Since(time.Unix(0, p.began.Load()))) < slowHandler
			if !s.Moving {
				s.Error = "the app has responded to none of its events for " + slowHandler.String()
			}
		case p.limited.Load() > 0:
			s.Error = c.whyLimitsStall()
			s.Moving = s.Error == ""
		}
		all = append(all, s)
	}
	return all
}

func (b *Block) effectiveSubscriptions() []*subscription {
	b.subscriptions.mu.RLock()
	defer b.subscriptions.mu.RUnlock()
	return slices.Clone(b.subscriptions.effective)
}

// idleSubscriptions returns the app's subscriptions that cannot get events. It leaves out those without scopes, which
// may be meant for other apps.
func (b *Block) idleSubscriptions(context.Context) (found []symptom.Symptom) {
	for _, s := range b.effectiveSubscriptions() {
		if s.unscoped || s.internal {
			continue
		}
		if reason := b.whyIdle(s); reason != "" {
			found = append(found, diagnostics.Setting("the subscription to "+s.Topic+" through "+s.PubsubName, "%s", reason))
		}
	}
	return found
}

// whyIdle says which setting keeps a subscription from getting events, or returns "".
func (b *Block) whyIdle(s *subscription) string {
	b.ignored.mu.Lock()
	hasBroker := b.ignored.brokers[s.PubsubName]
	reason := b.whyIgnored(s, s, hasBroker)
	b.ignored.mu.Unlock()
	if reason == "" && hasBroker {
		if open, err := b.brokers.Get(s.PubsubName); err == nil {
			reason = b.refusal(open.Component, s)
			open.Release()
		}
	}
	return reason
}

// Targets returns the actor types that the rules of subscriptions call, and the workflows that they start. Each has
// one of its topics.
func (b *Block) Targets() (actors, workflows map[string]string) {
	actors, workflows = make(map[string]string), make(map[string]string)
	for _, s := range b.effectiveSubscriptions() {
		for _, r := range s.routes {
			switch {
			case r.Target == nil:
			case r.Target.Kind == eventrule.InvokeActor:
				actors[r.Target.Name] = s.Topic
			case r.Target.Kind == eventrule.StartWorkflow:
				workflows[r.Target.Name] = s.Topic
			case r.OrStart != "":
				workflows[r.OrStart] = s.Topic
			}
		}
	}
	return actors, workflows
}
