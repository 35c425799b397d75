package resourcecheck

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// loopThrough returns the shortest path from start back to itself, with start at both ends, or nil.
func loopThrough[Node comparable](start Node, next func(Node) []Node) []Node {
	seen := make(map[Node]bool)
	for paths := [][]Node{{start}}; len(paths) > 0; paths = paths[1:] {
		path := paths[0]
		for _, n := range next(path[len(path)-1]) {
			longer := append(slices.Clone(path), n)
			if n == start {
				return longer
			}
			if !seen[n] {
				seen[n] = true
				paths = append(paths, longer)
			}
		}
	}
	return nil
}

// checkDeadLetterLoop warns of a Subscription whose dead letters can come back to it.
func (c *checker) checkDeadLetterLoop(s *resource.Subscription) {
	loop := loopThrough(s, func(from *resource.Subscription) []*resource.Subscription {
		return c.byTopic[topicKey{from.Spec.PubsubName, from.Spec.DeadLetterTopic}]
	})
	var topics []string
	for _, on := range loop {
		topics = append(topics, on.Spec.Topic)
	}
	if loop != nil {
		c.warning(s.Head(), "spec.deadLetterTopic", "an event that keeps failing goes round these topics without end: %s; end the chain with a topic that has no deadLetterTopic",
			strings.Join(topics, " → "))
	}
}

// checkSecretLoop reports a secret store that needs one of its own secrets, also through other stores.
func (c *checker) checkSecretLoop(store *resource.Component) {
	loop := loopThrough(store, func(from *resource.Component) []*resource.Component {
		needsSecret := slices.ContainsFunc(from.Spec.Metadata, func(p resource.NameValuePair) bool { return p.SecretKeyRef != nil && p.Value == nil && p.EnvRef == "" })
		return slices.DeleteFunc(resource.Select[*resource.Component](c.byName[from.SecretStore("")]), func(to *resource.Component) bool {
			return !needsSecret || !strings.HasPrefix(to.Spec.Type, "secretstores.") || !c.together(from.Head(), to.Head())
		})
	})
	var names []string
	for _, on := range loop {
		names = append(names, on.Name())
	}
	if loop != nil {
		c.problem(store.Head(), "auth.secretStore", "these secret stores wait for each other's secrets, so none can start: %s; give one of them its values in another way",
			strings.Join(names, " → "))
	}
}
