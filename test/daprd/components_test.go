package daprd

import (
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestComponentWhoseServerStartsLater(t *testing.T) {
	t.Parallel()
	port := servers.FreePort(t)
	s := begin(t, "a", rig.Given{Resources: store("mem") + component("late", "state.redis", "redisHost=127.0.0.1:"+port)})
	eventually.True(t, func() bool {
		a, err := s.Try(http.MethodPost, "/v1.0/state/mem", `[{"key":"k","value":1}]`)
		return err == nil && a.Status == http.StatusNoContent
	}, "the API responds")
	s.WaitLog("All outstanding components processed") // the API waits only a second for the first attempts
	for path, code := range map[string]string{"/v1.0/healthz": "ERR_HEALTH_NOT_READY", "/v1.0/healthz/outbound": "ERR_OUTBOUND_HEALTH_NOT_READY"} {
		a := s.Call(http.MethodGet, path, "")
		require.Equal(t, http.StatusInternalServerError, a.Status)
		require.Contains(t, a.Body, code)
		require.Contains(t, a.Body, "component late: ")
		require.Contains(t, a.Body, "127.0.0.1:"+port+": connect: connection refused")
		require.NotContains(t, a.Body, "component mem")
	}
	a := s.Call(http.MethodGet, "/v1.0/state/late/k", "")
	require.Equal(t, http.StatusInternalServerError, a.Status)
	require.Contains(t, a.Body, "state store late is not ready: ")
	require.Contains(t, a.Body, "connection refused")
	require.NotContains(t, s.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"late"`)
	require.Empty(t, s.Lines("dapr initialized"))

	redisOn(t, port)
	s.WaitFor("/v1.0/healthz")
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/late", `[{"key":"k","value":"v"}]`).Status)
	require.Equal(t, `"v"`, s.Call(http.MethodGet, "/v1.0/state/late/k", "").Body)
	s.WaitLogOnce("Component loaded: late (state.redis/v1)")
	s.WaitLog("dapr initialized. Status: Running.")
}

// redisOn starts Redis on the given port.
func redisOn(t *testing.T, port string) {
	t.Helper()
	rig.Run(t, exec.Command("redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", t.TempDir(), "--save", ""))
}

// A server that accepts connections but never responds must not delay the API.
func TestComponentWhoseServerHangs(t *testing.T) {
	t.Parallel()
	hanging, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer hanging.Close()
	slow := component("slow", "state.redis", "redisHost="+hanging.Addr().String())
	s := begin(t, "a", rig.Given{Resources: store("mem") + strings.Replace(slow, "spec:\n", "spec:\n  initTimeout: 300ms\n", 1)})
	eventually.True(t, func() bool {
		a, err := s.Try(http.MethodGet, "/v1.0/healthz", "")
		return err == nil && strings.Contains(a.Body, "component slow: ") && !strings.Contains(a.Body, "starting")
	}, "health tells why")
	s.WaitLog("Component loaded: mem")
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Status)
}

func TestStrictModeEndsWithTheReason(t *testing.T) {
	t.Parallel()
	port := servers.FreePort(t)
	s := launch(t, "a", rig.Given{Resources: component("down", "state.redis", "redisHost=127.0.0.1:"+port), Args: []string{"--strict-components"}})
	require.Equal(t, 1, s.Wait())
	fatal := s.Lines("level=fatal")
	require.Len(t, fatal, 1)
	require.Contains(t, fatal[0], "component down (state.redis/v1) cannot be opened")
	require.Contains(t, fatal[0], "connection refused")
	require.Contains(t, fatal[0], "spec.ignoreErrors")
	s.leftNothing()
}

func TestIgnoreErrors(t *testing.T) {
	t.Parallel()
	ignore := func(yaml string) string { return strings.Replace(yaml, "spec:\n", "spec:\n  ignoreErrors: true\n", 1) }
	s := begin(t, "a", rig.Given{
		Resources: store("mem") + ignore(component("down", "state.redis", "redisHost=127.0.0.1:"+servers.FreePort(t))) + ignore(component("odd", "state.no-such-thing")),
		Args:      []string{"--strict-components"},
	})
	s.WaitFor("/v1.0/healthz")
	s.WaitLog("Component down (state.redis/v1) is not ready")
	s.WaitLogOnce("no driver for type state.no-such-thing")
	a := s.Call(http.MethodGet, "/v1.0/state/down/k", "")
	require.Contains(t, a.Body, "connection refused")
}

func TestComponentsOfMissingBlocks(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: store("mem") + component("flow", "workflow.temporal")})
	s.WaitLog("component flow (workflow.temporal) is left out")
}

func TestScopesAndDeniedComponents(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{
		Resources: store("mine") + "scopes: [a, b]\n" + store("theirs") + "scopes: [b]\n" + component("denied", "state.sqlite", "connectionString=:memory:"),
		Config:    configuration("  components:\n    deny: [state.sqlite]\n"),
	})
	a := s.Call(http.MethodGet, "/v1.0/metadata", "")
	require.Contains(t, a.Body, `"components":[{"name":"mine",`)
	require.NotContains(t, a.Body, "theirs")
	require.NotContains(t, a.Body, "denied")
	s.WaitLogOnce("component denied is left out")
}

func TestSecretsEnvironmentAndTemplatesInComponents(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	resources := component("vault", "secretstores.local.env") +
		component("one", "state.sqlite", "connectionString="+dir+"/{appID}.db") + "  - name: keyPrefix\n    envRef: PREFIX\n" +
		component("two", "state.sqlite") + "  metadata:\n  - name: connectionString\n    secretKeyRef: {name: DATABASE}\nauth:\n  secretStore: vault\n"
	s := start(t, "orders", rig.Given{Resources: resources, Env: []string{"PREFIX=from-env", "DATABASE=" + dir + "/secret.db"}})
	for _, name := range []string{"one", "two"} {
		require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/"+name, `[{"key":"k","value":1}]`).Status)
	}
	require.Equal(t, []string{"from-env||k"}, column(t, dir+"/orders.db", "SELECT key FROM state"))
	require.Equal(t, []string{"orders||k"}, column(t, dir+"/secret.db", "SELECT key FROM state"))
}

// The first version of the protocol has routes without the name of a store.
func TestLegacyStateRoutes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, resources string
		used            string // the expected store
		status          int    // without a matching store
		err             []string
	}{
		{name: "the only store", resources: store("whatever"), used: "whatever"},
		{name: "statestore among several", resources: store("a") + store("statestore") + store("z"), used: "statestore"},
		{name: "none", resources: component("vault", "secretstores.local.env"), status: 500, err: []string{"ERR_STATE_STORE_NOT_CONFIGURED"}},
		{name: "several", resources: store("apples") + store("pears"), status: 400, err: []string{"ERR_STATE_STORE_NOT_FOUND", "apples, pears", "/v1.0/state/"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := start(t, "nodeapp", rig.Given{Resources: c.resources})
			if c.used == "" {
				for _, a := range []rig.Answer{
					s.Call(http.MethodPost, "/v1.0/state", `[{"key":"order","value":1}]`),
					s.Call(http.MethodGet, "/v1.0/state/order", ""),
					s.Call(http.MethodDelete, "/v1.0/state/order", ""),
				} {
					require.Equal(t, c.status, a.Status)
					for _, text := range c.err {
						require.Contains(t, a.Body, text)
					}
				}
				return
			}
			for n, method := range []string{http.MethodPost, http.MethodPut} {
				value := `{"orderId":` + string(rune('0'+n)) + `}`
				require.Equal(t, http.StatusNoContent, s.Call(method, "/v1.0/state", `[{"key":"order","value":`+value+`}]`, "Content-Type: application/json").Status)
				a := s.Call(http.MethodGet, "/v1.0/state/order", "")
				require.Equal(t, http.StatusOK, a.Status)
				require.JSONEq(t, value, a.Body)
				require.NotEmpty(t, a.Header.Get("ETag"))
				require.JSONEq(t, value, s.Call(http.MethodGet, "/v1.0/state/"+c.used+"/order", "").Body)
			}
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodDelete, "/v1.0/state/order", "").Status)
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/state/order", "").Status)
		})
	}
}

func TestStateAfterRestart(t *testing.T) {
	t.Parallel()
	resources := component("sqlite", "state.sqlite", "connectionString="+t.TempDir()+"/state.db") + component("redis", "state.redis", "redisHost="+servers.Redis(t))
	for n := range 2 {
		s := start(t, "a", rig.Given{Resources: resources})
		for _, name := range []string{"sqlite", "redis"} {
			if n == 0 {
				require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/"+name, `[{"key":"k","value":"kept"}]`).Status)
			} else {
				require.Equal(t, `"kept"`, s.Call(http.MethodGet, "/v1.0/state/"+name+"/k", "").Body)
			}
		}
		s.stop()
	}
}
