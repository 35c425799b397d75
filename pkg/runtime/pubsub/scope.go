package pubsub

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/internal/pubsub/topicscope"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// scopes says which topics of a component the app may use.
type scopes struct{ topicscope.Scopes }

func newScopes(spec component.Spec, appID string) scopes {
	return scopes{topicscope.Of(appID, spec.Property)}
}

func (s *scopes) mayPublish(topic string) bool { return s.Allows(s.Publish, topic) }

func (s *scopes) maySubscribe(topic string) bool { return s.Allows(s.Subscribe, topic) }

// mayReceive reports whether a subscription that the app may have can get an event of the topic. With wildcards,
// that is another name than that of the subscription. matches is Behaviour.Matches.
func (s *scopes) mayReceive(topic string, matches func(pattern, topic string) bool) bool {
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

// restrictReading reports whether the scopes can hide a topic from the app.
func (s *scopes) restrictReading() bool {
	return s.Subscribe.Restricted || len(s.Allowed) > 0 || len(s.Protected) > 0
}
