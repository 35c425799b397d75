package pubsub

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// scopes says which topics of a component the app may use.
type scopes struct {
	// allowed, if not empty, are the only topics that any app may use.
	allowed []string
	// protected are topics that an app may use only if its publish or subscribe scope lists them.
	protected []string
	// publish and subscribe restrict this app.
	publish, subscribe scope
}

// scope is the app's part of publishingScopes or subscriptionScopes.
type scope struct {
	restricted bool // the app is listed
	topics     []string
}

func newScopes(spec component.Spec, appID string) scopes {
	list := func(name string) []string {
		value, _ := spec.Property(name)
		return splitList(value, ",")
	}
	of := func(name string) (s scope) {
		value, _ := spec.Property(name)
		for _, entry := range splitList(value, ";") {
			app, topics, _ := strings.Cut(entry, "=")
			if strings.TrimSpace(app) == appID {
				s.restricted = true
				s.topics = append(s.topics, splitList(topics, ",")...)
			}
		}
		return s
	}
	return scopes{allowed: list("allowedTopics"), protected: list("protectedTopics"), publish: of("publishingScopes"), subscribe: of("subscriptionScopes")}
}

// splitList splits a list and removes spaces and empty items.
func splitList(s, separator string) []string {
	var items []string
	for item := range strings.SplitSeq(s, separator) {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

func (s *scopes) mayPublish(topic string) bool { return s.may(&s.publish, topic) }

func (s *scopes) maySubscribe(topic string) bool { return s.may(&s.subscribe, topic) }

// mayReceive reports whether a subscription that the app may have can get an event of the topic. With wildcards,
// that is another name than that of the subscription. matches is Behaviour.Matches.
func (s *scopes) mayReceive(topic string, matches func(pattern, topic string) bool) bool {
	if slices.Contains(s.subscribe.topics, topic) {
		return true
	}
	for _, protected := range s.protected {
		covers := protected == topic
		if !covers && matches != nil {
			covers = matches(protected, topic)
		}
		if covers && !slices.Contains(s.subscribe.topics, protected) {
			return false
		}
	}
	return true
}

// restrictReading reports whether the scopes can hide a topic from the app.
func (s *scopes) restrictReading() bool {
	return s.subscribe.restricted || len(s.allowed) > 0 || len(s.protected) > 0
}

func (s *scopes) may(app *scope, topic string) bool {
	if len(s.allowed) > 0 && !slices.Contains(s.allowed, topic) {
		return false
	}
	if app.restricted {
		return slices.Contains(app.topics, topic)
	}
	return !slices.Contains(s.protected, topic)
}
