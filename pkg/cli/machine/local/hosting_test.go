//go:build !windows

package local

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// The service closes the port for traces when its last user leaves, and a sidecar sends spans until it exits.
func TestARunThatIsBeingStoppedStillUsesTheService(t *testing.T) {
	u := Use{Layout: layout.Layout{Root: t.TempDir()}, Program: "/none", Config: filepath.Join(t.TempDir(), "config.yaml")}
	require.NoError(t, os.WriteFile(u.Config, []byte(`{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: c},
  spec: {tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://localhost:9411/api/v2/spans"}}}}`), 0o600))
	dir := u.Layout.LocalService()
	release, err := localservice.Claim(dir)
	require.NoError(t, err)
	defer func() { require.NoError(t, release()) }()
	var left atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte("{}"))
		if r.URL.Path == "/use" {
			assert.NoError(t, http.NewResponseController(w).Flush())
			<-r.Context().Done()
			left.Store(true)
		}
	}))
	defer server.Close()
	require.NoError(t, localservice.Service{API: server.Listener.Addr().String()}.Write(dir))

	running, stop := context.WithCancel(t.Context())
	defer stop()
	require.NoError(t, u.Start(running))
	stop()
	assert.Never(t, left.Load, 200*time.Millisecond, 10*time.Millisecond, "the use ends before Close")
	u.Close()
	eventually.True(t, left.Load, "Close ends the use")
}
