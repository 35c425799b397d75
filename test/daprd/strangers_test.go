package daprd

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// A website cannot call a sidecar that dapr run has started. A sidecar that was
// started directly behaves like Dapr.
func TestWebsitesCannotCallASidecarOfDaprRun(t *testing.T) {
	t.Parallel()
	post := func(s *sidecar, host string, header ...string) int {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/v1.0/state/mem", strings.NewReader(`[{"key":"k","value":1}]`))
		require.NoError(t, err)
		req.Host = host
		req.Header.Set("Content-Type", "text/plain")
		for _, h := range header {
			name, value, _ := strings.Cut(h, ": ")
			req.Header.Set(name, value)
		}
		res, err := s.Client.Do(req)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		return res.StatusCode
	}
	s := start(t, "a", rig.Given{Resources: store("mem"), Args: []string{"--allowed-origins", "https://shop.example"}})
	local := fmt.Sprintf("localhost:%d", s.HTTPPort)
	require.Equal(t, http.StatusNoContent, post(s, local))
	require.Equal(t, http.StatusNoContent, post(s, local, "Origin: https://shop.example", "Sec-Fetch-Site: cross-site"))
	require.Equal(t, http.StatusForbidden, post(s, local, "Origin: https://evil.example", "Sec-Fetch-Site: cross-site"))
	require.Equal(t, http.StatusForbidden, post(s, "evil.example"))

	s = start(t, "a", rig.Given{Resources: store("mem"), Env: []string{anyUser}})
	require.Equal(t, http.StatusNoContent, post(s, "evil.example", "Origin: https://evil.example", "Sec-Fetch-Site: cross-site"))
}

// A method name can contain any byte. It must not end the process.
func TestAMethodNameThatIsNotText(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{})
	err := s.Conn.Invoke(t.Context(), "/shop.Orders/\xff", &emptypb.Empty{}, &emptypb.Empty{})
	require.Equal(t, codes.Unimplemented, status.Code(err), "%v", err)
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/healthz", "").Status)
	require.Contains(t, s.metrics(), `grpc_server_method="other",grpc_server_status="Unimplemented"} 1`)
}

func TestMetadataOfASidecarWithoutAnApp(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: strings.Replace(store("mem"), "  version: v1\n", "", 1)})
	body := s.Call(http.MethodGet, "/v1.0/metadata", "").Body
	require.Contains(t, body, `"actorRuntime":{"hostReady":false,"runtimeStatus":"DISABLED","placement":"placement: disconnected"}`)
	require.Contains(t, body, `"appConnectionProperties":{"protocol":"http","channelAddress":"127.0.0.1"}`)
	require.Contains(t, body, `{"name":"mem","type":"state.in-memory","capabilities":`)
}
