package daprd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestASidecarInAPodWarnsOfLocalData(t *testing.T) {
	t.Parallel()
	c := startControlPlane(t)
	port := servers.FreePort(t)
	c.operator(port)
	add := func(name, typ string, annotations map[string]string, settings ...any) {
		c.api.Add("/apis/dapr.io/v1alpha1/namespaces/shop/components", map[string]any{
			"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": map[string]any{"name": name, "annotations": annotations},
			"spec": map[string]any{"type": typ, "version": "v1", "metadata": settings, "ignoreErrors": true},
		})
	}
	add("events", "pubsub.in-memory", nil)
	add("cache", "state.in-memory", map[string]string{"dapr.io/pod-local-data": "true"})
	add("db", "state.sqlite", nil, map[string]string{"name": "connectionString", "value": "/no-such-directory/shop.db"})
	s := c.sidecar(port, "--enable-mtls")
	s.WaitLog("All outstanding components processed")
	require.Contains(t, s.Log(), "Component events (pubsub.in-memory/v1) keeps its data in the sidecar's memory, so each replica has its own data")
	require.Contains(t, s.Log(), "Component db (state.sqlite/v1) keeps its data outside the sidecar's persistent volumes")

	// Neither a reload nor another attempt to open a component repeats a warning.
	add("files", "binarystore.in-memory", nil)
	s.WaitLog("Component loaded: files")
	eventually.True(t, func() bool { return strings.Count(s.Log(), "Component db (state.sqlite/v1) is not ready") > 1 }, "db is tried again")
	require.Equal(t, 3, strings.Count(s.Log(), "keeps its data"), s.Log())
}
