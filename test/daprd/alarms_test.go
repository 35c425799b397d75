package daprd

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// asUnderRun makes a sidecar send the notices for the terminal of "dapr run".
var asUnderRun = []string{"DAPR_RUN_NOTICES=true"}

// tillApp hosts the actor type Till, and subscribes to the topic orders. Its actors and its subscription fail with a reason.
func tillApp(reason string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/dapr/config":
			_, _ = io.WriteString(w, `{"entities": ["Till"]}`)
		case r.URL.Path == "/dapr/subscribe":
			_, _ = io.WriteString(w, `[{"pubsubname": "bus", "topic": "orders", "route": "/order"}]`)
		case r.URL.Path == "/absent":
			http.NotFound(w, r)
		case r.URL.Path == "/order", strings.HasSuffix(r.URL.Path, "/method/fail"):
			http.Error(w, reason, http.StatusUnprocessableEntity)
		}
	}
}

// tillResources returns the components for tillApp. The store vault has the secret payments.
func tillResources(t *testing.T, secret string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secrets.json")
	require.NoError(t, os.WriteFile(file, []byte(`{"payments": "`+secret+`"}`), 0o600))
	stock := `{"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "stock"},
  "spec": {"type": "state.in-memory", "metadata": [{"name": "actorStateStore", "value": "true"}]}}` + "\n"
	vault := `{"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "vault"},
  "spec": {"type": "secretstores.local.file", "metadata": [{"name": "secretsFile", "value": ` + strconv.Quote(file) + "}]}}\n"
	return strings.Join([]string{component("bus", "pubsub.in-memory"), stock, vault}, "---\n")
}

// requireNoAlarm checks that a sidecar has no symptom but its app's state, and has written neither a warning nor the notice
// of a failure.
func requireNoAlarm(t *testing.T, s *rig.Sidecar) {
	t.Helper()
	report := s.Call(http.MethodGet, "/v1.0-alpha1/symptoms", "").Body
	require.Equal(t, strings.Count(report, `"kind":"app-down"`), strings.Count(report, `"kind":`), report)
	s.Stop() // The log is complete only then.
	for _, line := range s.Lines("level=warning") {
		require.Contains(t, line, "dapr.notice")
		require.NotContains(t, line, `\"kind\":\"failure\"`)
	}
}

func TestANormalResultIsNoAlarm(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(rig.ServeApp(t, tillApp("")))
	s := rig.NewMachine(t).Start("shop", rig.Given{Resources: tillResources(t, "s"), Args: []string{"--app-port", port}, Env: asUnderRun})
	s.WaitFor("/v1.0/healthz")
	s.Call(http.MethodPost, "/v1.0/state/stock", `[{"key": "hat", "value": 1}]`).Is(t, http.StatusNoContent, "")

	const stale = `{"operations": [{"operation": "upsert", "request": {"key": "hat", "value": 2, "etag": "999"}}]}`
	require.Equal(t, http.StatusInternalServerError, s.Call(http.MethodPost, "/v1.0/state/stock/transaction", stale).Status)
	require.Contains(t, s.Call(http.MethodGet, "/v1.0/jobs/nightly", "").Body, "job not found")
	_, err := runtimev1.NewDaprClient(s.Conn).GetJob(t.Context(), &runtimev1.GetJobRequest{Name: "nightly"})
	require.ErrorContains(t, err, "job not found")
	require.Equal(t, http.StatusInternalServerError, s.Call(http.MethodGet, "/v1.0/secrets/vault/paymnets", "").Status)
	require.Equal(t, http.StatusNotFound, s.Call(http.MethodGet, "/v1.0/invoke/shop/method/absent", "").Status)

	requireNoAlarm(t, s)
	require.Len(t, s.Lines("the secret store vault has no such secret"), 1, "a hint still names a misspelled secret")
}

func TestAnAttemptDuringARestartIsNoAlarm(t *testing.T) {
	t.Parallel()
	m, server := rig.NewMachine(t), httptest.NewServer(tillApp(""))
	defer server.Close()
	_, port, err := net.SplitHostPort(server.Listener.Addr().String())
	require.NoError(t, err)
	shop := m.Start("shop", rig.Given{Resources: tillResources(t, "s") + "---\n" + cron("hourly"), Args: []string{"--app-port", port}, Env: asUnderRun})
	caller := m.Start("caller", rig.Given{Env: asUnderRun})
	caller.Await("the actor works", func() bool {
		return len(shop.Lines("subscribed to the following topics")) > 0 && shop.Call(http.MethodPut, "/v1.0/actors/Till/1/method/pay", "").Status == http.StatusOK
	})

	server.Close() // It lets running calls finish, whose failures would be real ones.
	shop.Call(http.MethodPost, "/v1.0/publish/bus/orders", "{}").Is(t, http.StatusNoContent, "")
	var calls sync.WaitGroup // Most of them are retried for some seconds.
	for _, s := range []*rig.Sidecar{shop, caller} {
		for _, path := range []string{"/v1.0/invoke/shop/method/pay", "/v1.0/actors/Till/1/method/pay"} {
			calls.Go(func() {
				response, err := s.Try(http.MethodPut, path, "")
				assert.NoError(t, err)
				assert.Contains(t, response.Body, "the app is not listening")
			})
		}
	}
	calls.Wait()
	shop.WaitLog("event is sent again")
	shop.WaitLog("event failed")
	shop.Await("its state reports the app", func() bool {
		return strings.Contains(shop.Call(http.MethodGet, "/v1.0-alpha1/symptoms", "").Body, `"appIsDown":true`)
	})
	requireNoAlarm(t, caller)
	requireNoAlarm(t, shop)
}

func TestAServedSecretIsHiddenInTheLogAndInSpans(t *testing.T) {
	t.Parallel()
	const (
		secret  = "plum-harbor-violin-42"
		tracing = `{"apiVersion": "dapr.io/v1alpha1", "kind": "Configuration", "metadata": {"name": "c"}, "spec": {"tracing": {"samplingRate": "1", "stdout": true}}}`
	)
	config := filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte(tracing), 0o600))
	port := strconv.Itoa(rig.ServeApp(t, tillApp("nobody accepts "+secret)))
	for read, env := range map[string][]string{"payments": asUnderRun, "bulk": nil} {
		s := rig.NewMachine(t).Start("shop", rig.Given{Resources: tillResources(t, secret), Args: []string{"--app-port", port, "--config", config}, Env: env})
		s.WaitLog("subscribed to the following topics")
		require.Contains(t, s.Call(http.MethodGet, "/v1.0/secrets/vault/"+read, "").Body, secret)
		s.Await("the caller gets the error as it is", func() bool {
			return strings.Contains(s.Call(http.MethodPut, "/v1.0/actors/Till/1/method/fail", "").Body, secret)
		})
		s.Call(http.MethodPost, "/v1.0/publish/bus/orders", "{}").Is(t, http.StatusNoContent, "")
		s.WaitLog("event is sent again")
		s.Stop()

		require.NotContains(t, s.Log(), secret)
		require.Contains(t, strings.Join(s.Lines("API call failed"), ""), "nobody accepts ***")
		require.Contains(t, strings.Join(s.Lines("traceId"), ""), "nobody accepts ***")
		hasResponse := strings.Contains(s.Lines("event is sent again")[0], `response="nobody accepts ***"`)
		require.Equal(t, env != nil, hasResponse, `only the log of "dapr run" has a subscriber's response`)
	}
}
