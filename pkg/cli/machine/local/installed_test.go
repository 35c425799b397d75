package local_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// installBuild installs programs whose content is the name of their build.
func installBuild(t *testing.T, l layout.Layout, build string) {
	t.Helper()
	source := install.Source{Payload: fstest.MapFS{}, Beside: t.TempDir()}
	for _, program := range []string{layout.Daprd, layout.ControlPlane} {
		require.NoError(t, os.WriteFile(filepath.Join(source.Beside, layout.ExecutableName(program)), []byte(build), 0o700))
	}
	_, err := install.Init(t.Context(), l, source, install.InitOptions{})
	require.NoError(t, err)
}

func TestOnlyAnotherBuildEndsTheRunningService(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	installBuild(t, l, "old")
	dir := l.LocalService()
	release, err := localservice.Claim(dir)
	require.NoError(t, err)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stop" {
			assert.NoError(t, release())
		}
	}))
	defer server.Close()
	require.NoError(t, localservice.Service{API: server.Listener.Addr().String()}.Write(dir))

	installBuild(t, l, "old")
	require.True(t, localservice.Running(dir))
	installBuild(t, l, "newer")
	require.False(t, localservice.Running(dir))
}

func TestUsesBroker(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	installBuild(t, l, "any")
	all, err := resource.LoadFolders([]string{l.Components()}, resource.Filter{})
	require.NoError(t, err)
	components := resource.Select[*resource.Component](all)
	require.Len(t, components, 5)
	require.True(t, local.UsesBroker(components))

	others := components[:0]
	for _, c := range components {
		if c.Name() != "pubsub" {
			others = append(others, c)
		}
	}
	require.False(t, local.UsesBroker(others))
}
