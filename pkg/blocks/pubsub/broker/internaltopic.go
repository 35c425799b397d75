package broker

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// subscribeTimeout is how long a publish to one of the sidecar's own topics, such as that of the outbox, waits until
// the sidecar has subscribed to that topic.
const subscribeTimeout = 5 * time.Second

// InternalTopic is a topic that an app's sidecars use for their own messages, such as those of the outbox. It tracks
// whether this sidecar has subscribed yet, so that a publish can wait for the subscription.
type InternalTopic struct {
	subscribed chan struct{} // is closed when this sidecar has subscribed for the first time
	once       sync.Once
}

// InternalTopic registers the named topic as one that the sidecar uses itself, such as for the outbox. Every call with
// the same name returns the same value.
func (br *Broker) InternalTopic(name string) *InternalTopic {
	t, ok := br.internalTopics.Load(name)
	if !ok {
		t, _ = br.internalTopics.LoadOrStore(name, &InternalTopic{subscribed: make(chan struct{})})
	}
	return t.(*InternalTopic)
}

// Tried records the result of the sidecar's attempt to subscribe to the internal topic. The first success unblocks the
// publishers that are waiting in Wait.
func (t *InternalTopic) Tried(err error) {
	if err == nil {
		t.once.Do(func() { close(t.subscribed) })
	}
}

// Wait returns nil as soon as this sidecar has subscribed to the topic, or an error after subscribeTimeout.
func (t *InternalTopic) Wait(ctx context.Context) error {
	select {
	case <-t.subscribed: // the usual case needs no timer
		return nil
	default:
	}
	select {
	case <-t.subscribed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(subscribeTimeout):
		return fmt.Errorf("the sidecar has not subscribed to this topic within %s: see its log, and try again", subscribeTimeout)
	}
}

// IsInternal reports whether the sidecar uses the topic for its own messages, such as those of the outbox.
func (br *Broker) IsInternal(topic string) bool {
	_, internal := br.internalTopics.Load(topic)
	return internal
}
