package pubsubrule

import (
	"slices"
	"strings"
)

// This file reads the settings of a pubsub component that say which topics an app may use. The sidecar applies
// them, and "dapr lint" checks them.

// TopicScopes says which topics of a component an app may use.
type TopicScopes struct {
	// Allowed, if not empty, are the only topics that any app may use.
	Allowed []string
	// Protected are topics that an app may use only if its publish or subscribe scope lists them.
	Protected []string
	// Publish and Subscribe restrict this app.
	Publish, Subscribe TopicScope
}

// TopicScope is the app's part of publishingScopes or subscriptionScopes.
type TopicScope struct {
	// Restricted says that the app is listed.
	Restricted bool
	Topics     []string
}

// TopicScopesOf returns the TopicScopes of an app. property returns a setting of the component.
func TopicScopesOf(appID string, property func(name string) (string, bool)) TopicScopes {
	list := func(name, separator string) []string {
		value, _ := property(name)
		return splitList(value, separator)
	}
	of := func(name string) (s TopicScope) {
		for _, entry := range list(name, ";") {
			app, topics, _ := strings.Cut(entry, "=")
			if strings.TrimSpace(app) == appID {
				s.Restricted = true
				s.Topics = append(s.Topics, splitList(topics, ",")...)
			}
		}
		return s
	}
	return TopicScopes{Allowed: list("allowedTopics", ","), Protected: list("protectedTopics", ","), Publish: of("publishingScopes"), Subscribe: of("subscriptionScopes")}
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

// Allows reports whether the app may use a topic. use is s.Publish or s.Subscribe.
func (s *TopicScopes) Allows(use TopicScope, topic string) bool {
	if len(s.Allowed) > 0 && !slices.Contains(s.Allowed, topic) {
		return false
	}
	if use.Restricted {
		return slices.Contains(use.Topics, topic)
	}
	return !slices.Contains(s.Protected, topic)
}
