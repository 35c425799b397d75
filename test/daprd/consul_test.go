package daprd

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func consulConfiguration(agent string) string {
	return configuration(fmt.Sprintf(`  nameResolution:
    component: consul
    configuration:
      client: {address: %q}
      selfRegister: true
      selfDeregister: true
      checks:
      - name: Dapr Health Status
        checkID: "daprHealth:${APP_ID}"
        interval: 1s
        timeout: 1m
        http: "http://${HOST_ADDRESS}:${DAPR_HTTP_PORT}/v1.0/healthz?appid=${APP_ID}"
      meta: {app: "${APP_PORT}"}
`, agent))
}

func TestSidecarsCallEachOtherThroughConsul(t *testing.T) {
	t.Parallel()
	agent := servers.Consul(t)
	consul := func(method, path, body string) string {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+agent.Address+path, strings.NewReader(body))
		require.NoError(t, err)
		resp, err := new(http.Client).Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		response, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode, string(response))
		return strings.Join(strings.Fields(string(response)), "")
	}
	// Each has a home directory of its own, so nothing but Consul joins them.
	startApp := func(id string) (*sidecar, string) {
		port := named(t, id)
		return start(t, id, rig.Given{
			Program: rig.DaprdWithAll, Config: consulConfiguration(agent.Address), Args: []string{"--app-port", port}, Env: []string{anyUser, "DAPR_HOST_IP=127.0.0.1"},
		}), port
	}
	shop, _ := startApp("shop")
	orders, port := startApp("orders")
	require.Len(t, shop.Lines("because the name resolution consul needs its driver"), 1)
	call := func(from *sidecar, to string) string {
		return from.Call(http.MethodPost, "/v1.0/invoke/"+to+"/method/x", "").Body
	}
	eventually.True(t, func() bool { return call(shop, "orders") == "orders" && call(orders, "shop") == "shop" }, "the apps call each other")
	service := consul(http.MethodGet, fmt.Sprintf("/v1/agent/service/orders-127.0.0.1-%d", orders.HTTPPort), "")
	require.Contains(t, service, `"Port":`+port)
	require.Contains(t, service, `"app":"`+port+`"`)

	// This replica has vanished, and Consul has not noticed.
	consul(http.MethodPut, "/v1/agent/service/register", `{"Name": "orders", "Meta": {"DAPR_PORT": "`+servers.FreePort(t)+`"}}`)
	eventually.True(t, func() bool {
		return strings.Count(consul(http.MethodGet, "/v1/health/service/orders?passing&cached", ""), "DAPR_PORT") == 2
	}, "Consul names both replicas")
	for range 4 {
		require.Equal(t, "orders", call(shop, "orders"))
	}

	require.Equal(t, http.StatusNoContent, shop.Call(http.MethodPost, "/v1.0/shutdown", "").Status)
	require.Zero(t, shop.Wait())
	eventually.True(t, func() bool { return !strings.Contains(consul(http.MethodGet, "/v1/agent/services", ""), "shop") }, "the sidecar has deregistered")
}
