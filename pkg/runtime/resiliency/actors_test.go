package resiliency_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPoliciesOfActors(t *testing.T) {
	log := new(bytes.Buffer)
	r := newRules(t, log, `{policies: {
		timeouts: {DefaultActorTimeoutPolicy: 2s, DefaultAppTimeoutPolicy: 3s, slow: 7s},
		retries: {once: {maxRetries: 1}, DaprBuiltInActorRetries: {maxRetries: 9}},
		circuitBreakers: {pause: {trip: consecutiveFailures >= 1}}},
		targets: {apps: {other: {timeout: slow}}, actors: {
			cart: {timeout: slow, retry: once, circuitBreaker: pause},
			door: {retry: onse, circuitBreaker: pause, circuitBreakerScope: id, circuitBreakerCacheSize: 2}}}}`)
	require.Contains(t, log.String(), "spec.targets.actors.door.retry")

	cart, other := r.ForActor("cart", "1"), r.ForActor("other", "1")
	require.Equal(t, 7*time.Second, cart.Timeout)
	require.Zero(t, cart.BuiltIn.MaxRetries)
	require.Same(t, cart.Breaker, r.ForActor("cart", "2").Breaker)
	require.Equal(t, 2*time.Second, other.Timeout)
	require.Equal(t, 9, other.BuiltIn.MaxRetries)

	first := r.ForActor("door", "1").Breaker
	require.NotSame(t, first, r.ForActor("door", "2").Breaker)
	require.Same(t, first, r.ForActor("door", "1").Breaker)
	r.ForActor("door", "3")
	r.ForActor("door", "4")
	require.NotSame(t, first, r.ForActor("door", "1").Breaker, "only two are kept")
}
