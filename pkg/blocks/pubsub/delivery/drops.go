package delivery

import (
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// This file remembers the last dropped events, because a broker stores them like those that were handled.

// maxDropText limits the ID and the reason that are kept of a dropped event, in bytes.
const maxDropText = 300

// recentDrops has the last topicapi.MaxDrops dropped events of all topics, the oldest first. Its zero value works.
type recentDrops struct {
	mu  sync.Mutex
	all []droppedEvent
}

type droppedEvent struct {
	topic broker.TopicName
	// item is the result of event.item.
	item string
	topicapi.Drop
}

func (c *Consumer) topicName() broker.TopicName {
	return broker.TopicName{PubSub: c.broker.Name, Topic: c.topic}
}

func (e *event) rememberDrop(cause error) {
	c := e.consumer
	reason := printable.CutBytes(c.report.Symptoms.Hide(cause.Error()), maxDropText, "…")
	dropped := droppedEvent{
		topic: c.topicName(),
		item:  printable.CutBytes(e.item(), maxDropText, ""),
		Drop:  topicapi.Drop{AppID: c.broker.AppID, Time: time.Now(), Reason: reason},
	}
	drops := &c.report.drops
	drops.mu.Lock()
	defer drops.mu.Unlock()
	if len(drops.all) == topicapi.MaxDrops {
		drops.all = drops.all[1:]
	}
	drops.all = append(drops.all, dropped)
}

// Drops returns the topic's events that this sidecar remembers to have dropped. The key is the broker's ID of an event,
// or the event's own if the broker has none.
func (c *Consumer) Drops() map[string]topicapi.Drop {
	drops := &c.report.drops
	drops.mu.Lock()
	defer drops.mu.Unlock()
	found := make(map[string]topicapi.Drop)
	for _, d := range drops.all {
		if d.topic == c.topicName() {
			found[d.item] = d.Drop
		}
	}
	return found
}
