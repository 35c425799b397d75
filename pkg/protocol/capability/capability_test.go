package capability_test

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
)

func TestMetadataKeysNeverChange(t *testing.T) {
	for key, c := range map[string]capability.Metadata{
		"dapr-direct":                capability.DirectCalls,
		"dapr-direct-actors":         capability.DirectActors,
		"dapr-scheduler-leader-only": capability.LeaderOnly,
		"dapr-scheduler-takes-back":  capability.TakesBack,
		"dapr-placement-leases-v1":   capability.Leases,
		"dapr-placement-reach-v1":    capability.Reachability,
		"dapr-placement-shutdown":    capability.PlannedShutdown,
		"dapr-failover":              capability.Failover,
	} {
		offer := metadata.MD{key: {"1"}}
		assert.Equal(t, offer, c.Offer("1"))
		assert.True(t, c.Offered(offer), key)
		assert.False(t, c.Offered(nil), key)
		value, ok := c.Value(offer)
		assert.True(t, ok, key)
		assert.Equal(t, "1", value)
		_, ok = c.Value(metadata.Join(offer, offer))
		assert.False(t, ok, key)
	}
}

func TestRefusals(t *testing.T) {
	unimplemented, unknown := status.Error(codes.Unimplemented, ""), status.Error(codes.Unknown, "")
	assert.True(t, capability.Permits.Missing(fmt.Errorf("hold: %w", unimplemented)))
	for _, err := range []error{nil, io.EOF, unknown, status.Error(codes.Unavailable, "")} {
		assert.False(t, capability.Permits.Missing(err), "%v", err)
	}
	assert.True(t, capability.Upgrades.Missing(unimplemented))
	assert.True(t, capability.Upgrades.Missing(unknown))

	for httpStatus, want := range map[int][2]bool{200: {}, 400: {false, true}, 403: {}, 404: {true, true}, 405: {true, true}, 500: {}, 501: {true, true}} {
		assert.Equal(t, want, [2]bool{capability.OperatorRoutes.Missing(httpStatus), capability.Sessions.Missing(httpStatus)}, "%d", httpStatus)
	}
}

func TestOtherSignalsNeverChange(t *testing.T) {
	assert.Equal(t, "ask", capability.Handover.Name)
	assert.Equal(t, "runs", capability.RunningTurns.Name)
	assert.Equal(t, "this_Subscription_needs_a_newer_sidecar", capability.SubscriptionTargets.Match)
}
