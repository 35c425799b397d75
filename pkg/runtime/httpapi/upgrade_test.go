package httpapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSwitchProtocolsBehindMiddlewareThatBuffers(t *testing.T) {
	server := httptest.NewServer(New(Options{
		Fallback: func(w http.ResponseWriter, r *http.Request) error {
			w.Header().Set("Connection", "Upgrade")
			w.Header().Set("Upgrade", "raw")
			conn, err := SwitchProtocols(w, r)
			if !assert.NoError(t, err) {
				return err
			}
			_, _ = io.WriteString(conn, "hello")
			return conn.Close()
		},
		Settings: Settings{Pipeline: func(_ http.ResponseWriter, r *http.Request, next http.Handler) error {
			next.ServeHTTP(httptest.NewRecorder(), r)
			return nil
		}},
	}))
	defer server.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/live", nil)
	require.NoError(t, err)
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"raw"}}
	resp, err := server.Client().Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, []any{http.StatusSwitchingProtocols, "raw", "hello"}, []any{resp.StatusCode, resp.Header.Get("Upgrade"), string(got)})
}
