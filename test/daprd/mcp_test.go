package daprd

import (
	"encoding/base64"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestMCPServersOfACluster(t *testing.T) {
	t.Parallel()
	var header atomic.Pointer[http.Header]
	tools := mcp.NewServer(&mcp.Implementation{Name: "test"}, nil)
	handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools }, nil)
	url := "http://127.0.0.1:" + httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		if header.Swap(new(r.Header.Clone())) == nil { // the server is starting
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		handler.ServeHTTP(w, r)
	})

	c := startControlPlane(t, "--jwt-enabled")
	port := servers.FreePort(t)
	c.operator(port)
	add := func(name string, endpoint map[string]any) {
		c.api.Add("/apis/dapr.io/v1alpha1/namespaces/shop/mcpservers", map[string]any{
			"apiVersion": "dapr.io/v1alpha1", "kind": "MCPServer", "metadata": map[string]any{"name": name}, "spec": map[string]any{"endpoint": endpoint},
		})
	}
	add("program", map[string]any{"stdio": map[string]any{"command": "true"}})
	add("late", map[string]any{"streamableHTTP": map[string]any{"url": url}})
	s := c.sidecar(port, "--enable-mtls", "--sentry-request-jwt-audiences", "mcp://tools")
	s.WaitLog("in Kubernetes, a sidecar starts no program")
	s.WaitLog("dapr initialized")

	c.api.Add("/api/v1/namespaces/shop/secrets", &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "key"}, Data: map[string][]byte{"key": []byte("hunter2")}})
	add("tools", map[string]any{"streamableHTTP": map[string]any{
		"url": url, "headers": []any{map[string]any{"name": "X-Key", "secretKeyRef": map[string]any{"name": "key"}}},
		"auth": map[string]any{"spiffe": map[string]any{"jwt": map[string]any{"header": "X-Identity", "audience": "mcp://tools"}}},
	}})
	s.WaitLog("Component loaded: tools (MCPServer)")
	require.Equal(t, "hunter2", header.Load().Get("X-Key"))
	jwt := strings.Split(header.Load().Get("X-Identity"), ".")
	require.Len(t, jwt, 3)
	claims, err := base64.RawURLEncoding.DecodeString(jwt[1])
	require.NoError(t, err)
	require.Regexp(t, `"aud":\[?"mcp://tools"`, string(claims))
	require.Contains(t, string(claims), `/ns/shop/a"`)
}
