package pubsub

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/pubsub/eventrule"
)

// runningConsumers are the consumers that are subscribed, or try to be.
type runningConsumers struct {
	mu  sync.Mutex
	all []*consumer
}

func (r *runningConsumers) add(c *consumer) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, c)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.all = slices.DeleteFunc(r.all, func(other *consumer) bool { return other == c })
	}
}

// of returns the consumers of a broker by topic. Of several for one topic, those with a dead-letter topic are first.
func (r *runningConsumers) of(br *broker) map[string][]*consumer {
	r.mu.Lock()
	defer r.mu.Unlock()
	byTopic := make(map[string][]*consumer)
	for _, c := range r.all {
		if c.broker != br {
			continue
		}
		if c.current.Load().DeadLetterTopic != "" {
			byTopic[c.topic] = slices.Insert(byTopic[c.topic], 0, c)
		} else {
			byTopic[c.topic] = append(byTopic[c.topic], c)
		}
	}
	return byTopic
}

// receivingSince returns since when a topic's events can arrive without an interruption, or the zero time if they cannot.
func (r *runningConsumers) receivingSince(name topicName) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.all {
		if status := c.reception.Load(); status != nil && name == (topicName{c.broker.name, c.topic}) {
			return status.Since()
		}
	}
	return time.Time{}
}

// WorkflowEventsSince returns since when all subscriptions that start or signal workflows have been receiving. That is
// the zero time if there are none, and ok is false while one does not receive.
func (b *Block) WorkflowEventsSince() (latest time.Time, ok bool) {
	reachesWorkflows := func(r route) bool { return r.Target != nil && r.Target.Kind != eventrule.InvokeActor }
	for _, s := range b.effectiveSubscriptions() {
		if !slices.ContainsFunc(s.routes, reachesWorkflows) {
			continue
		}
		since := b.running.receivingSince(s.topicName())
		if since.IsZero() && b.whyIdle(s) == "" {
			return time.Time{}, false
		}
		if since.After(latest) {
			latest = since
		}
	}
	return latest, true
}

var errPurged = errors.New("the waiting events were purged")

// resubscribe subscribes again, and so drops the events in memory that the broker does not deliver again.
func (c *consumer) resubscribe() {
	if unsubscribe := c.unsubscribe.Load(); unsubscribe != nil {
		(*unsubscribe)(errPurged)
	}
}
