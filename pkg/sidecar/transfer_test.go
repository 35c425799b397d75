package sidecar

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestATransferKeepsThePoliciesOfTheApp(t *testing.T) {
	policy, broker := new(resource.Resiliency), new(resource.Component)
	broker.Spec.Type = "pubsub.redis"
	kept := onlyForTransfer(resource.Loaded{Resources: []resource.Resource{broker, policy}}, "shop")
	require.Equal(t, []resource.Resource{policy}, kept.Resources)
}
