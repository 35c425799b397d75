package dashboard

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

func TestOnlyAnAppWithAnHTTPPortHasAURL(t *testing.T) {
	r := newTestServer(t, Options{}).newRequest(httptest.NewRequest(http.MethodGet, "/", nil))
	urlOf := func(protocol, host string, port int) string {
		var s traffic.Sidecar
		s.Metadata.App.Protocol, s.Metadata.AppHost, s.AppPort = protocol, host, port
		return r.AppURL([]traffic.Sidecar{s})
	}
	assert.Equal(t, "http://localhost:3000", urlOf("http", "127.0.0.1", 3000))
	assert.Equal(t, "https://[::1]:3000", urlOf("https", "[::1]", 3000))
	assert.Empty(t, urlOf("grpc", "127.0.0.1", 3000))
	assert.Empty(t, urlOf("http", "127.0.0.1", 0))
	assert.Empty(t, r.AppURL(nil))
}
