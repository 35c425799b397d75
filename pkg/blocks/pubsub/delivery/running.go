package delivery

import (
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

// runningConsumers are the consumers that are subscribed, or try to be.
type runningConsumers struct {
	mu  sync.Mutex
	all []*Consumer
}

func (r *runningConsumers) add(c *Consumer) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, c)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.all = slices.DeleteFunc(r.all, func(other *Consumer) bool { return other == c })
	}
}

// ConsumersOf returns the running consumers of a broker by topic. With streaming subscriptions, a topic can have
// several consumers. Consumers with a dead-letter topic come first.
func (m *Manager) ConsumersOf(br *broker.Broker) map[string][]*Consumer {
	m.running.mu.Lock()
	defer m.running.mu.Unlock()
	byTopic := make(map[string][]*Consumer)
	for _, c := range m.running.all {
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

// ReceivingSince returns since when the topic's consumer has been subscribed without an interruption, or the zero time
// if no consumer is subscribed.
func (m *Manager) ReceivingSince(name broker.TopicName) time.Time {
	m.running.mu.Lock()
	defer m.running.mu.Unlock()
	for _, c := range m.running.all {
		if status := c.reception.Load(); status != nil && name == (broker.TopicName{PubSub: c.broker.Name, Topic: c.topic}) {
			return status.Since()
		}
	}
	return time.Time{}
}

// Consumers returns all running consumers.
func (m *Manager) Consumers() []*Consumer {
	m.running.mu.Lock()
	defer m.running.mu.Unlock()
	return slices.Clone(m.running.all)
}
