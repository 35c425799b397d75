package subscription

import (
	"reflect"
	"slices"
	"sync"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

// Set has all subscriptions of the app, and is safe for concurrent use.
type Set struct {
	mu                     sync.RWMutex
	declared, programmatic []*Subscription
	streaming              []*Subscription
	effective              []*Subscription // for each topic, the declared or programmatic subscription in effect
	changed                chan struct{}   // closed and replaced whenever the set changes, to wake those who wait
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

// oldestFirst sorts subscriptions so that the topics that were already subscribed keep their order, and new topics come
// last. If the topics were c, a and become d, a, c, the result is c, a, d.
func (l *Set) oldestFirst(all []*Subscription) []*Subscription {
	// Topics that were already subscribed get negative ranks in their old order. A new topic is missing from the map,
	// so it has the rank 0 and sorts last.
	ranks := make(map[broker.TopicName]int)
	for i, s := range l.effective {
		ranks[s.TopicName()] = i - len(l.effective)
	}
	slices.SortStableFunc(all, func(a, b *Subscription) int { return ranks[a.TopicName()] - ranks[b.TopicName()] })
	return all
}

// SetDeclared replaces the declarative subscriptions, which come from Subscription resources.
func (l *Set) SetDeclared(all []*Subscription) { l.update(func() { l.declared = all }) }

// SetProgrammatic replaces the programmatic subscriptions, which the app returns from /dapr/subscribe or over gRPC.
func (l *Set) SetProgrammatic(all []*Subscription) {
	l.update(func() { l.programmatic = all })
}

// Lists reports whether s, or a subscription with an equal spec, is among the app's current programmatic subscriptions.
func (l *Set) Lists(s *Subscription) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	equal := func(other *Subscription) bool { return reflect.DeepEqual(s.SubscriptionSpec, other.SubscriptionSpec) }
	return slices.Contains(l.programmatic, s) || slices.ContainsFunc(l.programmatic, equal)
}

// AddStreaming adds a streaming subscription to those that the metadata API lists, until remove is called.
func (l *Set) AddStreaming(s *Subscription) (remove func()) {
	l.update(func() { l.streaming = append(l.streaming, s) })
	return func() {
		l.update(func() {
			l.streaming = slices.DeleteFunc(slices.Clone(l.streaming), func(other *Subscription) bool { return other == s })
		})
	}
}

// merged chooses one subscription for each topic. The topic's last programmatic subscription wins, or else its first
// declarative one. The caller holds the lock.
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

// Effective returns the one subscription that is in effect for each topic. A programmatic subscription overrides a
// declarative one, and streaming subscriptions are left out.
func (l *Set) Effective() []*Subscription {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clone(l.effective)
}

// Candidates returns all declarative and programmatic subscriptions, including those that another subscription to the
// same topic overrides. effective has only the one in effect for each topic.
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
