package broker

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// subscribeTimeout is how long a publish to one of the sidecar's own topics, such as that of the outbox, waits until the
// sidecar has subscribed to that topic.
const subscribeTimeout = 5 * time.Second

// InternalTopic is a topic of one broker through which the sidecars of an app talk to each other.
type InternalTopic struct {
	subscribed chan struct{} // is closed when this sidecar has subscribed for the first time
	once       sync.Once
}

// InternalTopic returns the topic with the name, and marks it as internal the first time.
func (br *Broker) InternalTopic(name string) *InternalTopic {
	t, ok := br.internalTopics.Load(name)
	if !ok {
		t, _ = br.internalTopics.LoadOrStore(name, &InternalTopic{subscribed: make(chan struct{})})
	}
	return t.(*InternalTopic)
}

// Tried takes the result of an attempt to subscribe. The first success ends all calls of Wait.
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

// IsInternal reports whether another building block uses the topic.
func (br *Broker) IsInternal(topic string) bool {
	_, internal := br.internalTopics.Load(topic)
	return internal
}
