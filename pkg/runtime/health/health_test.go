package health_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/health"
)

func TestHealthOfTheAppIsNotThatOfTheSidecar(t *testing.T) {
	r := health.New("a")
	r.Set(health.TargetSubscriptions, "not known yet")
	require.Equal(t, []string{"subscriptions: not known yet"}, r.Missing())
	r.Set(health.TargetAppHealth, "unhealthy")
	require.Empty(t, r.Missing())
	require.NoError(t, r.Wait(t.Context()))
}
