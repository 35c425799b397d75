//go:build kubernetes

package kubernetes

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// TestRelease goes from the install script of a snapshot to a pod with a sidecar, without a
// network. Run it alone, in a new cluster.
func TestRelease(t *testing.T) {
	dist := os.Getenv("RELEASE_DIR")
	if dist == "" {
		t.Skip("RELEASE_DIR must be the absolute path of the dist/ of make release-snapshot")
	}
	file := func(name string) string {
		if _, err := os.Stat(filepath.Join(dist, name)); err == nil {
			return filepath.Join(dist, name)
		}
		return filepath.Join(dist, "..", "bin", "release", name)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, file(path.Base(r.URL.Path))) }))
	defer server.Close()
	directory := t.TempDir()
	out, err := cluster{env: []string{"PATH=" + os.Getenv("PATH"), "DAPR_INSTALL_BASE_URL=" + server.URL, "DAPR_INSTALL_DIR=" + directory}}.
		run(t, "sh", "-c", `curl -fsSL "$DAPR_INSTALL_BASE_URL/latest/download/install.sh" | sh`)
	require.NoError(t, err, out)
	t.Setenv("DAPR", filepath.Join(directory, "dapr"))
	c := startedCluster(t)
	probe := c.loadProbe(t)

	install := func(t *testing.T, image string, flags ...string) {
		t.Helper()
		c.dapr(t, append([]string{"init", "-k", "--wait", "--timeout", "180"}, flags...)...)
		c.waitForInjector(t)
		c.kubectl(t, "apply", "-f", "testdata/newcomer.yaml")
		pod := c.waitForPod(t, "app=newcomer", "2/2")
		require.Regexp(t, image, c.kubectl(t, "get", "pod", pod.Metadata.Name, "-o", `jsonpath={.spec.initContainers[?(@.name=="daprd")].image}`))
		require.Regexp(t, image, c.kubectl(t, "get", "deployment", "dapr-operator", "-n", controlPlane, "-o", "jsonpath={.spec.template.spec.containers[0].image}"))
		c.kubectl(t, "delete", "-f", "testdata/newcomer.yaml", "--cascade=foreground")
		c.dapr(t, "uninstall", "-k", "--all", "--yes")
		c.nothingLeft(t)
		c.removeImages(t, "/dapr")
	}

	t.Run("from a mirror", func(t *testing.T) {
		registry := c.startInNode(t, probe, "registry", strings.TrimSuffix(mirror, "/mirror"))
		eventually.NoError(t, time.Minute, func() error { return registry.says("listening on ") })
		out, err := c.run(t, filepath.Join(c.dir, "in-node"), c.cli, "image", "push", mirror, "--from", file("dapr_image.tar"))
		require.NoError(t, err, out)
		install(t, "^"+mirror+"/dapr:[^@]+$", "--image-registry", mirror)
	})

	const byDigest = `/dapr:\S+@sha256:[0-9a-f]{64}$`
	neverPull := []string{"--set", "global.imagePullPolicy=Never,dapr_sidecar_injector.sidecarImagePullPolicy=Never"}
	t.Run("from the release's file", func(t *testing.T) {
		c.load(t, file("dapr_image.tar"))
		install(t, byDigest, neverPull...)
	})
	t.Run("from the programs in dapr", func(t *testing.T) {
		c.loadRuntime(t)
		install(t, byDigest, neverPull...)
	})
}
