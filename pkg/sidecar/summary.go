package sidecar

import (
	"fmt"
	"slices"
	"strings"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

const (
	// maxListed is how many components, and how many subscriptions, the summary names.
	maxListed = 10
	// maxListedName is the length in characters at which the summary cuts a name.
	maxListedName = 80
)

// summary returns one line with the open components and the subscriptions through them.
// The command line finds it by its beginning.
func (s *Sidecar) summary() string {
	about := s.describe()
	var components, subscriptions []string
	brokers := make(map[string]bool)
	for _, c := range about.GetRegisteredComponents() {
		components = append(components, fmt.Sprintf("%.*s (%.*s)", maxListedName, c.GetName(), maxListedName, c.GetType()))
		brokers[c.GetName()] = strings.HasPrefix(strings.ToLower(c.GetType()), "pubsub.")
	}
	for _, sub := range about.GetSubscriptions() {
		reachable := s.app != nil || onlyTargets(sub)
		if reachable && brokers[sub.GetPubsubName()] {
			subscriptions = append(subscriptions, fmt.Sprintf("%.*s/%.*s", maxListedName, sub.GetPubsubName(), maxListedName, sub.GetTopic()))
		}
	}
	return fmt.Sprintf("ready with components: %s; subscriptions: %s", shortList(components), shortList(subscriptions))
}

// onlyTargets reports whether all routes of a subscription are actors or workflows.
func onlyTargets(sub *runtimev1.PubsubSubscription) bool {
	rules := sub.GetRules().GetRules()
	return len(rules) > 0 && !slices.ContainsFunc(rules, func(r *runtimev1.PubsubSubscriptionRule) bool {
		_, isTarget := pubsubrule.ParseTarget(r.GetPath())
		return !isTarget
	})
}

func shortList(all []string) string {
	switch {
	case len(all) == 0:
		return "none"
	case len(all) > maxListed:
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxListed], ", "), len(all)-maxListed)
	}
	return strings.Join(all, ", ")
}
