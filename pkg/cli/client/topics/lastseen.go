package topics

import (
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// LastSeen remembers the dead letters of subscribers, because only a subscribed sidecar knows its dead-letter topic. Its
// zero value works, and goroutines may share it. A nil LastSeen remembers nothing.
type LastSeen struct {
	mu   sync.Mutex
	last map[subscriberKey]topicapi.Subscription
}

type subscriberKey struct{ pubsub, topic, consumer string }

// Update notes the subscribers that have dead letters, and sets Former of those that are no longer subscribed.
func (l *LastSeen) Update(subscribers []Subscriber) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = make(map[subscriberKey]topicapi.Subscription)
	}
	for i, sub := range subscribers {
		key := subscriberKey{sub.PubSub, sub.Topic, sub.Consumer}
		former, known := l.last[key]
		switch {
		case sub.Instances == 0 && known:
			subscribers[i].Former = &former
		case sub.DeadLetters != nil && sub.DeadLetters.Events > 0:
			l.last[key] = sub.Subscription
		case sub.DeadLetters != nil, sub.DeadLetterTopic == "":
			delete(l.last, key)
		}
	}
}
