package pubsub

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/internal/pubsub/deliverylimit"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/eventrule"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// The three ways to subscribe.
const (
	declaredType     = runtimev1.PubsubSubscriptionType_DECLARATIVE
	programmaticType = runtimev1.PubsubSubscriptionType_PROGRAMMATIC
	streamingType    = runtimev1.PubsubSubscriptionType_STREAMING
)

// subscription is a checked subscription. It never changes.
type subscription struct {
	resource.SubscriptionSpec
	typ    runtimev1.PubsubSubscriptionType
	routes []route
	// source is the file and line of a declared subscription.
	source string
	// unscoped says that the subscription is declared for every app.
	unscoped bool
	// internal says that the subscription is that of another block.
	internal bool
	// raw says that the messages of the topic are not CloudEvents.
	raw bool
	// orderedBy is the path of the field whose value events must share to stay in order. It is
	// empty if events can arrive in any order.
	orderedBy []string
	limits    deliverylimit.Limits
}

// topicName identifies a topic among all brokers.
type topicName struct{ pubsub, topic string }

// orderedByKey is the name of the subscription's metadata for orderedBy.
const orderedByKey = "orderedBy"

// fieldError is a mistake in a subscription.
type fieldError struct{ field, message string }

func (e *fieldError) Error() string { return e.field + ": " + e.message }

// newSubscription checks a subscription. The error is a *fieldError.
func newSubscription(spec resource.SubscriptionSpec, typ runtimev1.PubsubSubscriptionType) (*subscription, error) {
	s := &subscription{SubscriptionSpec: spec, typ: typ}
	for i, rule := range spec.Routes.Rules {
		compiled, mistakes := eventrule.Compile(rule)
		if len(mistakes) > 0 {
			return nil, &fieldError{fmt.Sprintf("spec.routes.rules[%d].%s", i, mistakes[0].Field), mistakes[0].Message}
		}
		r := route{Rule: compiled, match: rule.Match, path: rule.Path}
		if r.Target != nil {
			r.path = r.Target.String()
		}
		s.routes = append(s.routes, r)
	}
	if spec.Routes.Default != "" {
		s.routes = append(s.routes, route{path: spec.Routes.Default})
	}
	for _, name := range []string{contribmetadata.RawPayloadKey, "isRawPayload"} {
		raw, err := contribmetadata.IsRawPayload(map[string]string{contribmetadata.RawPayloadKey: spec.Metadata[name]})
		if err != nil && spec.Metadata[name] != "" {
			return nil, &fieldError{"spec.metadata", fmt.Sprintf("%s is %q; write true or false", name, spec.Metadata[name])}
		}
		s.raw = s.raw || raw
	}
	if field := spec.Metadata[orderedByKey]; field != "" {
		s.orderedBy = strings.Split(field, ".")
		if slices.Contains(s.orderedBy, "") {
			return nil, &fieldError{"spec.metadata", fmt.Sprintf("%s is %q; write a field of the event, such as subject or data.orderId", orderedByKey, field)}
		}
	}
	var err error
	if s.limits, err = deliverylimit.Parse(spec.Metadata); err != nil {
		return nil, &fieldError{"spec.metadata", err.Error()}
	}
	return s, nil
}

func (s *subscription) topicName() topicName { return topicName{s.PubsubName, s.Topic} }

// needsRestart reports whether the broker must know about the change from s to other.
func (s *subscription) needsRestart(other *subscription) bool {
	return !maps.Equal(s.brokerMetadata(), other.brokerMetadata()) || s.BulkSubscribe != other.BulkSubscribe
}

// brokerMetadata returns the metadata without the limits, which only the sidecar applies.
func (s *subscription) brokerMetadata() map[string]string {
	metadata := maps.Clone(s.Metadata)
	delete(metadata, deliverylimit.MaxConcurrentKey)
	delete(metadata, deliverylimit.RateKey)
	return metadata
}

// describe returns the subscription for the metadata API.
func (s *subscription) describe() *runtimev1.PubsubSubscription {
	d := &runtimev1.PubsubSubscription{
		PubsubName: s.PubsubName, Topic: s.Topic, Metadata: s.Metadata, DeadLetterTopic: s.DeadLetterTopic, Type: s.typ,
		Rules: new(runtimev1.PubsubSubscriptionRules),
	}
	for _, r := range s.routes {
		d.Rules.Rules = append(d.Rules.Rules, &runtimev1.PubsubSubscriptionRule{Match: r.match, Path: r.path})
	}
	return d
}

// subscriptions are all subscriptions of the app.
type subscriptions struct {
	mu                     sync.RWMutex
	declared, programmatic []*subscription
	streaming              []*subscription
	effective              []*subscription // the declared or programmatic one that counts for each topic
	changed                chan struct{}   // closed and replaced at every change
	first                  sync.Once       // is done with the first declared ones
}

func (l *subscriptions) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	l.effective = l.oldestFirst(l.merged())
	close(l.changed)
	l.changed = make(chan struct{})
}

// oldestFirst moves the subscriptions for new topics behind the others.
func (l *subscriptions) oldestFirst(all []*subscription) []*subscription {
	// Known topics get negative ranks in their old order, so new ones sort last with the rank 0.
	ranks := make(map[topicName]int)
	for i, s := range l.effective {
		ranks[s.topicName()] = i - len(l.effective)
	}
	slices.SortStableFunc(all, func(a, b *subscription) int { return ranks[a.topicName()] - ranks[b.topicName()] })
	return all
}

func (l *subscriptions) setDeclared(all []*subscription) { l.update(func() { l.declared = all }) }
func (l *subscriptions) setProgrammatic(all []*subscription) {
	l.update(func() { l.programmatic = all })
}

// lists reports whether the app's latest list has s, or a subscription that equals it.
func (l *subscriptions) lists(s *subscription) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	equal := func(other *subscription) bool { return reflect.DeepEqual(s.SubscriptionSpec, other.SubscriptionSpec) }
	return slices.Contains(l.programmatic, s) || slices.ContainsFunc(l.programmatic, equal)
}

func (l *subscriptions) addStreaming(s *subscription) (remove func()) {
	l.update(func() { l.streaming = append(l.streaming, s) })
	return func() {
		l.update(func() {
			l.streaming = slices.DeleteFunc(slices.Clone(l.streaming), func(other *subscription) bool { return other == s })
		})
	}
}

// merged returns the subscriptions that the app has listed or declared. If several are
// for the same topic, the last one that the app lists counts, or else the first one that is
// declared. The caller holds the lock.
func (l *subscriptions) merged() []*subscription {
	var all []*subscription
	index := make(map[topicName]int)
	for _, s := range slices.Concat(l.declared, l.programmatic) {
		name := s.topicName()
		i, known := index[name]
		switch {
		case !known:
			index[name] = len(all)
			all = append(all, s)
		case s.typ == programmaticType:
			all[i] = s
		}
	}
	return all
}

// of returns the subscriptions of a component by topic. The channel is closed when they
// may have changed.
func (l *subscriptions) of(pubsub string) (byTopic map[string]*subscription, changed <-chan struct{}) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	byTopic = make(map[string]*subscription)
	for _, s := range l.effective {
		if s.PubsubName == pubsub {
			byTopic[s.Topic] = s
		}
	}
	return byTopic, l.changed
}

// Subscriptions describes all subscriptions for the metadata API.
func (b *Block) Subscriptions() []*runtimev1.PubsubSubscription {
	l := &b.subscriptions
	l.mu.RLock()
	defer l.mu.RUnlock()
	var all []*runtimev1.PubsubSubscription
	for _, s := range slices.Concat(l.effective, l.streaming) {
		all = append(all, s.describe())
	}
	return all
}

// Describe adds the subscriptions to the metadata, with the reasons of those that cannot receive events.
func (b *Block) Describe(res *runtimev1.GetMetadataResponse) {
	res.Subscriptions = b.Subscriptions()
	b.statuses.Describe(res)
}
