//go:build !windows

package local

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/localservice"
)

func TestOnlyAServiceWithoutTheSchedulerIsReplaced(t *testing.T) {
	u := Use{Layout: layout.Layout{Root: t.TempDir()}, Program: "/none"}
	folder := u.Layout.LocalService()
	release, err := localservice.Claim(folder)
	require.NoError(t, err)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stop" {
			assert.NoError(t, release())
		}
	}))
	defer server.Close()
	env, stop, err := u.OfferHosting(t.Context())
	require.NoError(t, err)
	defer stop()
	starter := strings.TrimPrefix(env[1], localservice.StarterEnv+"=")

	s := localservice.Service{API: server.Listener.Addr().String(), Hosts: []string{localservice.Scheduler}}
	require.NoError(t, s.Write(folder))
	require.NoError(t, localservice.AskToStart(t.Context(), starter))
	require.True(t, localservice.Running(folder))

	s.Hosts = nil
	require.NoError(t, s.Write(folder))
	require.ErrorContains(t, localservice.AskToStart(t.Context(), starter), "/none is missing")
	require.False(t, localservice.Running(folder))
}
