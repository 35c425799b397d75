package testworld

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

// dropUnscopedTargets takes the Subscriptions with targets from a sidecar, unless their scopes name it. The command's own
// sidecar borrows the resources of an app, and would deliver each of its events a second time.
func (r *resources) dropUnscopedTargets(appID string) {
	hasTarget := func(rule resource.Rule) bool { return len(pubsubrule.TargetOf(rule)) > 0 }
	r.byApp[appID] = slices.DeleteFunc(r.byApp[appID], func(one resource.Resource) bool {
		s, ok := one.(*resource.Subscription)
		return ok && len(s.Scopes) == 0 && slices.ContainsFunc(s.Spec.Routes.Rules, hasTarget)
	})
}

// mockTargets sends the events of a Subscription's targets to the mock of its app, which has no actors and no workflows.
func mockTargets(s *resource.Subscription) {
	for i, rule := range s.Spec.Routes.Rules {
		if targets := pubsubrule.TargetOf(rule); len(targets) > 0 {
			s.Spec.Routes.Rules[i] = resource.Rule{Match: rule.Match, Path: "/" + targets[0].String()}
		}
	}
}
