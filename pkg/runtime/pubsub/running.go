package pubsub

import (
	"errors"
	"slices"
	"sync"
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

var errPurged = errors.New("the waiting events were purged")

// resubscribe subscribes again, and so drops the events in memory that the broker does not deliver again.
func (c *consumer) resubscribe() {
	if unsubscribe := c.unsubscribe.Load(); unsubscribe != nil {
		(*unsubscribe)(errPurged)
	}
}
