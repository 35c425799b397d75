package dotnet

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// The stories share one app, which runs under --watch from its first build on.
func TestOnALaptop(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	shop := m.runShop(t, "--watch", ".")

	t.Run("an order passes through invocation, state, an event and an actor", func(t *testing.T) {
		web := m.run(t, "web")
		request(http.MethodPost, web.api+"invoke/shop/method/orders/7", `{"item":"tea"}`).Is(t, http.StatusOK, "")
		request(http.MethodGet, web.api+"invoke/shop/method/stores/statestore/7", "").Is(t, http.StatusOK, `{"item":"tea"}`)
		shop.awaitLine(t, "7-subscriber has ended")
		cart{t, web, "7"}.call("List", "").Is(t, http.StatusOK, `["subscriber"]`)
	})

	t.Run("the calls for a browser's request have traces", func(t *testing.T) {
		require.Equal(t, http.StatusOK, request(http.MethodGet, m.profileURL+"/stores/statestore/wishlist", "").Status)
		require.Equal(t, http.StatusInternalServerError, request(http.MethodGet, m.profileURL+"/stores/misspelled/7", "").Status)
		m.awaitOutput(t, "wishlist", "trace")
		m.awaitOutput(t, "misspelled", "trace", "--errors")
	})

	t.Run("the local service is outside the process tree of dapr run", func(t *testing.T) {
		service, err := localservice.Read(localservice.Folder(filepath.Join(m.home, ".dapr", "data")))
		require.NoError(t, err)
		require.NotZero(t, service.PID)
		for pid := service.PID; pid > 1; pid = parentOf(t, pid) {
			require.NotEqual(t, shop.Cmd.Process.Pid, pid)
		}
	})

	t.Run("workflow check starts the app beside the running one", func(t *testing.T) {
		require.Equal(t, http.StatusAccepted, request(http.MethodPost, shop.api+"workflows/dapr/Order/start?instanceID=8", "").Status)
		shop.awaitLine(t, "8-activity has ended")
		assert.Contains(t, m.dapr(t, 0, "workflow", "check", "--app-id", "shop", "--", "dotnet", "run", "--no-build"), "1 instance")
	})

	t.Run("dapr test starts the app beside the running one", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "dapr.yaml")
		apps := fmt.Sprintf("version: 1\napps:\n- {appID: shop, appDirPath: %q, appPort: %s, command: [dotnet, run, --no-build]}\n", m.project, m.profilePort)
		require.NoError(t, os.WriteFile(file, []byte(apps), 0o600))
		const call = `curl -sSf -X PUT -d '"milk"' 127.0.0.1:$DAPR_HTTP_PORT/v1.0/actors/Cart/7/method/Add`
		assert.Contains(t, m.dapr(t, 0, "test", "-f", file, "--", "sh", "-c", call), `["milk"]`)
	})

	for flag, kestrel := range map[string]string{"http": "Http2", "grpc": "Http1", "h2c": "Http1", "https": "Http1"} {
		t.Run("--app-protocol "+flag+" is named if the port speaks "+kestrel, func(t *testing.T) {
			port := strconv.Itoa(servers.FreePortNumber(t))
			r := m.run(t, flag, "--app-protocol", flag, "--app-port", port, "--",
				"dotnet", "bin/Debug/net10.0/shop.dll", "--urls", "http://127.0.0.1:"+port, "--Kestrel:EndpointDefaults:Protocols", kestrel)
			assert.Contains(t, request(http.MethodGet, r.api+"invoke/"+flag+"/method/greeting", "").Body, "--app-protocol")
			if flag == "http" {
				assert.Contains(t, request(http.MethodPut, r.api+"actors/Wishlist/7/method/List", "").Body, "--app-protocol")
			}
		})
	}

	t.Run("only a change of the source restarts the app", func(t *testing.T) {
		require.Empty(t, shop.Lines("the app starts again"))
		edit(t, filepath.Join(m.project, "Program.cs"), `"hello"`, `"welcome"`)
		eventually.Within(t, buildTimeout, func() bool {
			return request(http.MethodGet, shop.api+"invoke/shop/method/greeting", "").Body == "welcome"
		}, "the app has its new code")
		require.Len(t, shop.Lines("the app starts again"), 1)
	})
}

func parentOf(t *testing.T, pid int) (parent int) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(status), "\nPPid:")
	_, err = fmt.Sscan(rest, &parent)
	require.NoError(t, err)
	return parent
}
