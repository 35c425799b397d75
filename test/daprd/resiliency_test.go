package daprd

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const policies = `
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    retries:
      twice: {policy: constant, duration: 1ms, maxRetries: 2, matching: {httpStatusCodes: "429,500-599"}}
    timeouts:
      short: 300ms
    circuitBreakers:
      strict: {trip: consecutiveFailures >= 3, timeout: 1h}
  targets:
    apps:
      flaky: {retry: twice}
      slow: {retry: twice, timeout: short}
      broken: {circuitBreaker: strict}
`

func TestDeclaredPolicies(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	var calls atomic.Int32
	app := func(w http.ResponseWriter, r *http.Request) {
		n := calls.Add(1)
		switch {
		case r.URL.Path == "/slow":
			_, _ = io.Copy(io.Discard, r.Body) // the server notices the end of the call only after that
			<-r.Context().Done()
		case r.URL.Path == "/recovers" && n == 3:
			w.WriteHeader(http.StatusAccepted)
		case r.URL.Path == "/missing":
			w.WriteHeader(http.StatusNotFound)
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
	for _, id := range []string{"flaky", "slow", "broken"} {
		callee := start(t, id, rig.Given{Home: home, Args: []string{"--app-port", httpApp(t, app)}})
		callee.WaitFor("/v1.0/healthz")
	}
	caller := start(t, "caller", rig.Given{Home: home, Resources: policies})
	require.Contains(t, caller.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"resiliencies":[{"name":"policies"}]`)

	call := func(id, method, body string, status, attempts int) rig.Answer {
		t.Helper()
		calls.Store(0)
		a := caller.Call(http.MethodPost, "/v1.0/invoke/"+id+"/method/"+method, body)
		require.Equal(t, status, a.Status, a.Body)
		require.EqualValues(t, attempts, calls.Load())
		return a
	}
	call("flaky", "fails", "order", http.StatusServiceUnavailable, 3)
	call("flaky", "recovers", "order", http.StatusAccepted, 3)
	call("flaky", "missing", "order", http.StatusNotFound, 1)

	for range 3 {
		call("broken", "fails", "", http.StatusServiceUnavailable, 1)
	}
	require.Contains(t, call("broken", "fails", "", http.StatusInternalServerError, 0).Body, "circuit breaker is open")
	require.Contains(t, caller.metrics(), `dapr_resiliency_cb_state{app_id="caller",flow_direction="outbound",name="policies",namespace="",policy="circuitbreaker",status="open",target="app_broken"} 1`)

	// An attempt may reach the app only after its time-out, or never. So this call is the last, and its time shows the attempts.
	calls.Store(0)
	began := time.Now()
	a := caller.Call(http.MethodPost, "/v1.0/invoke/slow/method/slow", "order")
	require.Equal(t, http.StatusInternalServerError, a.Status, a.Body)
	require.Contains(t, a.Body, "no response within 300ms")
	require.GreaterOrEqual(t, time.Since(began), 3*300*time.Millisecond)
	require.LessOrEqual(t, calls.Load(), int32(3))
}

func TestDeclaredRetriesOfEvents(t *testing.T) {
	t.Parallel()
	app := &subscriber{subscriptions: []*runtimev1.TopicSubscription{topic("t")}, respond: func(delivery) string { return "RETRY" }}
	s := start(t, "a", rig.Given{Args: app.run(t, "grpc"), Resources: component("pubsub", "pubsub.in-memory") + `
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies: {retries: {twice: {policy: constant, duration: 1ms, maxRetries: 2}}}
  targets: {components: {pubsub: {inbound: {retry: twice}}}}
`})
	s.WaitFor("/v1.0/healthz")
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", "x").Status)
	s.WaitLog("event dropped after all declared retries")
	s.WaitMetric(`reason="retries_exhausted"`)
	require.Len(t, app.events, 3)
}
