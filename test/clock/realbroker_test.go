package clock

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const realPolicies = `apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    retries:
      hourly: {policy: constant, duration: 1h}
      soon: {policy: constant, duration: 500ms}
  targets:
    components: {bus: {inbound: {retry: hourly}, outbound: {retry: soon}}}
`

func TestRealBrokerIsRetriedAsOutsideATest(t *testing.T) {
	w := newWorld(t)
	ops := testops.New(w.api, w.Clock)
	s := w.start(t, given{
		id: "shop", resources: component("bus", "pubsub.redis", "redisHost="+servers.Redis(t)) + realPolicies,
		subscriptions: `{"pubsubname": "bus", "topic": "plain", "route": "/plain"},
			{"pubsubname": "bus", "topic": "ordered", "route": "/ordered", "metadata": {"orderedBy": "source"}}`,
	})
	w.quiet(t)
	// failOnce publishes an event that always fails, and returns the number of attempts after the first has ended.
	failOnce := func(t *testing.T, topic string) *atomic.Int64 {
		t.Helper()
		attempts := new(atomic.Int64)
		w.handle("shop /"+topic, func(string) int {
			attempts.Add(1)
			return http.StatusInternalServerError
		})
		do(t, s, "POST", "/v1.0/publish/bus/"+topic, "1")
		eventually.True(t, func() bool { return attempts.Load() > 0 }, "the app gets the event")
		require.NoError(t, w.Idle(t.Context(), time.Now(), patience))
		require.EqualValues(t, 1, attempts.Load())
		return attempts
	}

	t.Run("publishing has the declared pause", func(t *testing.T) {
		require.NoError(t, ops.Inject(t.Context(), testapi.Fault{Component: "bus", Kind: testapi.Error, Count: 1}))
		start := time.Now()
		do(t, s, "POST", "/v1.0/publish/bus/unread", "1")
		assert.GreaterOrEqual(t, time.Since(start), 500*time.Millisecond)
	})
	t.Run("a failed event goes back to the broker", func(t *testing.T) {
		attempts := failOnce(t, "plain")
		w.advance(t, day)
		w.quiet(t)
		assert.EqualValues(t, 1, attempts.Load())
	})
	t.Run("an ordered event keeps its pause, and holds up neither the clock nor a reset", func(t *testing.T) {
		attempts := failOnce(t, "ordered")
		w.advance(t, day)
		require.NoError(t, ops.Reset(t.Context(), patience))
		require.ErrorContains(t, w.Quiet(t.Context(), 100*time.Millisecond), "the topic ordered of bus has failed 1 times")
		assert.EqualValues(t, 1, attempts.Load())
	})
}
