package subscription

import (
	"reflect"
	"slices"
	"sync"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
)

// Set has all subscriptions of the app, and is safe for concurrent use.
type Set struct {
	mu                     sync.RWMutex
	declared, programmatic []*Subscription
	streaming              []*Subscription
	effective              []*Subscription // the declared or programmatic one that counts for each topic
	changed                chan struct{}   // closed and replaced at every change
}

// NewSet returns a set without subscriptions.
func NewSet() *Set { return &Set{changed: make(chan struct{})} }

func (l *Set) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	l.effective = l.oldestFirst(l.merged())
	close(l.changed)
	l.changed = make(chan struct{})
}

// oldestFirst keeps known topics in their previous order, and puts new topics last. If the topics were c, a and become
// d, a, c, the result is c, a, d.
func (l *Set) oldestFirst(all []*Subscription) []*Subscription {
	// Known topics get negative ranks in their old order, so new ones sort last with the rank 0.
	ranks := make(map[broker.TopicName]int)
	for i, s := range l.effective {
		ranks[s.TopicName()] = i - len(l.effective)
	}
	slices.SortStableFunc(all, func(a, b *Subscription) int { return ranks[a.TopicName()] - ranks[b.TopicName()] })
	return all
}

// SetDeclared replaces the subscriptions that come from resources.
func (l *Set) SetDeclared(all []*Subscription) { l.update(func() { l.declared = all }) }

// SetProgrammatic replaces the subscriptions that the app lists.
func (l *Set) SetProgrammatic(all []*Subscription) {
	l.update(func() { l.programmatic = all })
}

// Lists reports whether the app's latest list has s, or a subscription that equals it.
func (l *Set) Lists(s *Subscription) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	equal := func(other *Subscription) bool { return reflect.DeepEqual(s.SubscriptionSpec, other.SubscriptionSpec) }
	return slices.Contains(l.programmatic, s) || slices.ContainsFunc(l.programmatic, equal)
}

// AddStreaming shows the subscription of a stream in the metadata API, until remove is called.
func (l *Set) AddStreaming(s *Subscription) (remove func()) {
	l.update(func() { l.streaming = append(l.streaming, s) })
	return func() {
		l.update(func() {
			l.streaming = slices.DeleteFunc(slices.Clone(l.streaming), func(other *Subscription) bool { return other == s })
		})
	}
}

// merged returns one subscription for each topic. The last subscription that the app lists wins. If the app lists none
// for the topic, the first declared subscription wins. The caller holds the lock.
func (l *Set) merged() []*Subscription {
	var all []*Subscription
	index := make(map[broker.TopicName]int)
	for _, s := range slices.Concat(l.declared, l.programmatic) {
		name := s.TopicName()
		i, known := index[name]
		switch {
		case !known:
			index[name] = len(all)
			all = append(all, s)
		case s.Type == Programmatic:
			all[i] = s
		}
	}
	return all
}

// Of returns the effective subscriptions of a component by topic. changed is closed at the next change of the set.
func (l *Set) Of(pubsub string) (byTopic map[string]*Subscription, changed <-chan struct{}) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	byTopic = make(map[string]*Subscription)
	for _, s := range l.effective {
		if s.PubsubName == pubsub {
			byTopic[s.Topic] = s
		}
	}
	return byTopic, l.changed
}

// Effective returns the declared or programmatic subscription that counts for each topic.
func (l *Set) Effective() []*Subscription {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clone(l.effective)
}

// Candidates returns all declared and programmatic subscriptions, and those among them that count.
func (l *Set) Candidates() (all, effective []*Subscription) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Concat(l.declared, l.programmatic), l.effective
}

// Describe returns the effective and the streaming subscriptions for the metadata API.
func (l *Set) Describe() []*runtimev1.PubsubSubscription {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var all []*runtimev1.PubsubSubscription
	for _, s := range slices.Concat(l.effective, l.streaming) {
		all = append(all, s.describe())
	}
	return all
}
