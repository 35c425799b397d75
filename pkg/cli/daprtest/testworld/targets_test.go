package testworld

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestTargetsInATestRun(t *testing.T) {
	subscription := func(rule resource.Rule, scopes ...string) *resource.Subscription {
		s := &resource.Subscription{Spec: resource.SubscriptionSpec{Routes: resource.Routes{Rules: []resource.Rule{rule}}}}
		s.Scopes = scopes
		return s
	}
	start := resource.Rule{Match: "true", StartWorkflow: &resource.WorkflowRoute{Name: "order"}}
	scoped, withPath := subscription(start, "test"), subscription(resource.Rule{Path: "/a"})
	r := &resources{byApp: map[string][]resource.Resource{"test": {subscription(start), scoped, withPath}}}
	r.dropUnscopedTargets("test")
	require.Equal(t, []resource.Resource{scoped, withPath}, r.byApp["test"])

	mockTargets(scoped)
	require.Equal(t, []resource.Rule{{Match: "true", Path: "/startWorkflow:order"}}, scoped.Spec.Routes.Rules)
}
