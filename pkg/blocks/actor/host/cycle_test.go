package host_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const traceParent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func TestCyclesAreNamed(t *testing.T) {
	near, far := pair(t, host.Settings{}, host.Options{})
	relay(near, host.TurnHeader)
	relay(far, host.TurnHeader)
	require.NoError(t, near.call(t.Context(), "1", "far 2"))
	err := near.call(t.Context(), "0", "1 far 2 1")
	require.ErrorContains(t, err, "in a cycle: cart/1 -> cart/far -> cart/2 -> cart/1: enable reentrancy for the type cart")
}

func TestACycleInATraceIsASymptomAndEndsAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		relay(s, "Traceparent", "Tracestate")
		began, done := time.Now(), make(chan error)
		go func() { done <- s.call(t.Context(), "0", "1 2 3 1", "Traceparent", traceParent) }()
		time.Sleep(4 * time.Second)
		assert.Empty(t, s.Symptoms(t.Context()))
		time.Sleep(2 * time.Second)
		symptoms := s.Symptoms(t.Context())

		const path = "in a cycle: cart/1 -> cart/2 -> cart/3 -> cart/1: "
		require.ErrorContains(t, <-done, path+"enable reentrancy")
		require.Equal(t, time.Minute, time.Since(began))
		require.Len(t, symptoms, 1)
		require.Contains(t, symptoms[0].Error, path+"unless a background task has made the call, enable reentrancy")
		require.Empty(t, s.Symptoms(t.Context()))
	})
}

func TestOnlyTheLinksOfACycleMustBeCertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		relay(s, host.TurnHeader)
		began := time.Now()
		require.ErrorContains(t, s.call(t.Context(), "1", "2 1", "Tracestate", "dapr-turn=elsewhere"), "in a cycle")
		require.Zero(t, time.Since(began))
	})
}

func TestATimeoutNamesTheSuspectedCycle(t *testing.T) {
	o := host.Options{Rules: rules(t, `{policies: {timeouts: {short: 3s}}, targets: {actors: {cart: {timeout: short}}}}`)}
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, o)
		s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
			return host.Outlast(ctx, s.Host, c.Actor, func(ctx context.Context) (*app.Response, error) {
				return response(""), s.call(ctx, "1", "inner", "Tracestate", c.Request.Header.Get("Tracestate"))
			})
		}
		require.ErrorContains(t, s.call(t.Context(), "1", "outer", "Traceparent", traceParent), "may call each other in a cycle: cart/1 -> cart/1")
	})
}

// A background task has the trace of the turn that has begun it.
func TestACallForWhichNoTurnWaitsIsNoCycle(t *testing.T) {
	for name, first := range map[string]string{"from the actor itself": "spawn", "from a turn that has ended": "delegate"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster(t).add(host.Settings{}, host.Options{})
				task := make(chan error)
				s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
					state := c.Request.Header.Get("Tracestate")
					assert.Regexp(t, `^dapr-turn=\w+,vendor=a$`, state)
					trace := []string{"Traceparent", traceParent, "Tracestate", state}
					switch c.Request.Path {
					case "spawn":
						go func() { task <- s.call(t.Context(), "1", "confirm", trace...) }()
						time.Sleep(59 * time.Second)
					case "delegate":
						assert.NoError(t, s.call(ctx, "2", "spawn", trace...))
						time.Sleep(time.Hour)
					}
					return response(""), nil
				}
				require.NoError(t, s.call(t.Context(), "1", first, "Traceparent", traceParent, "Tracestate", "dapr-turn=old, vendor=a"))
				require.NoError(t, <-task)
			})
		})
	}
}

func TestCallsBehindALongTurnAreASymptom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t).add(host.Settings{}, host.Options{})
		defer close(s.holding())
		for _, id := range []string{"alone", "1", "1", "2", "2", "2"} {
			s.start(t.Context(), s, id, "hold")
			time.Sleep(time.Second)
		}
		require.Empty(t, s.Symptoms(t.Context()))
		time.Sleep(time.Minute)
		symptoms := s.Symptoms(t.Context())
		require.Len(t, symptoms, 1)
		require.Equal(t, 3, symptoms[0].Count)
		require.Contains(t, symptoms[0].Error, "a turn of cart/1 has been running for 1m5s")
	})
}
