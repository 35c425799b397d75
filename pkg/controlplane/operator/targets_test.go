package operator

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSubscriptionsWithTargets(t *testing.T) {
	const (
		subscription = `{"apiVersion":"dapr.io/v2alpha1","metadata":{"name":"s"},"spec":{"routes":{"default":"","rules":[%s]}}}`
		target       = `{"startWorkflow":{"name":"w","id":"event.id"}}`
	)
	withPath := fmt.Appendf(nil, subscription, `{"match":"true","path":"/a"}`)
	require.Equal(t, withPath, guardTargets(withPath))
	withTarget := fmt.Appendf(nil, subscription, target)
	require.JSONEq(t, fmt.Sprintf(subscription, target+`,{"match":"this_Subscription_needs_a_newer_sidecar","path":"/"}`), string(guardTargets(withTarget)))
	const starting = `{"raiseEvent":{"name":"e","id":"event.id","orStart":{"name":"w"}}},` + target
	require.JSONEq(t, fmt.Sprintf(subscription, starting+`,{"match":"this_Subscription_needs_a_newer_sidecar","path":"/"}`),
		string(guardTargets(fmt.Appendf(nil, subscription, starting))))

	old, err := convertObject(withTarget, subscriptionV1)
	require.NoError(t, err)
	back, err := convertObject(old, subscriptionV2)
	require.NoError(t, err)
	require.Contains(t, string(back), `"rules":[{"startWorkflow":{"id":"event.id","name":"w"}}]`)
}
