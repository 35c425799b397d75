package broker

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// Scopes says which topics of a component the app may use.
type Scopes struct{ pubsubrule.TopicScopes }

func newScopes(spec component.Spec, appID string) Scopes {
	return Scopes{pubsubrule.TopicScopesOf(appID, spec.Property)}
}

// MayPublish reports whether the app may publish to the topic.
func (s *Scopes) MayPublish(topic string) bool { return s.Allows(s.Publish, topic) }

func (s *Scopes) maySubscribe(topic string) bool { return s.Allows(s.Subscribe, topic) }

// MayReceive reports whether the app may get an event of the topic through a subscription that is itself allowed. A
// wildcard must not bypass protectedTopics: if "pay.card" is protected, a subscription to "pay.*" gets the events of
// "pay.card" only if the app's subscriptionScopes name "pay.card". matches is the broker's wildcard matcher, or nil.
func (s *Scopes) MayReceive(topic string, matches func(pattern, topic string) bool) bool {
	if slices.Contains(s.Subscribe.Topics, topic) {
		return true
	}
	for _, protected := range s.Protected {
		covers := protected == topic
		if !covers && matches != nil {
			covers = matches(protected, topic)
		}
		if covers && !slices.Contains(s.Subscribe.Topics, protected) {
			return false
		}
	}
	return true
}

// RestrictReading reports whether subscriptionScopes, allowedTopics or protectedTopics can hide any topic from the app.
func (s *Scopes) RestrictReading() bool {
	return s.Subscribe.Restricted || len(s.Allowed) > 0 || len(s.Protected) > 0
}

// MayRead reports whether the scopes let the app see the events of a topic.
func (br *Broker) MayRead(topic string) bool {
	return br.Scopes.maySubscribe(topic) && br.Scopes.MayReceive(topic, br.Matches)
}
