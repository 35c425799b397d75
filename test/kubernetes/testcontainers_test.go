//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// TestTestcontainers runs the image as the Testcontainers modules do. The cluster is only its container engine.
func TestTestcontainers(t *testing.T) {
	const namespace = "testcontainers"
	c := startedCluster(t)
	c.loadRuntime(t)
	text, err := os.ReadFile("testdata/testcontainers.yaml")
	require.NoError(t, err)
	image := c.runtimeImage(t)
	manifest := filepath.Join(t.TempDir(), "containers.yaml")
	require.NoError(t, os.WriteFile(manifest, []byte(strings.ReplaceAll(string(text), "IMAGE", image)), 0o600))

	c.kubectl(t, "create", "namespace", namespace)
	defer c.kubectl(t, "delete", "namespace", namespace)
	c.kubectl(t, "wait", "-n", namespace, "--for=create", "serviceaccount/default", "--timeout=1m")
	c.kubectl(t, "create", "-n", namespace, "-f", manifest)
	out, err := c.tryKubectl(t, "wait", "-n", namespace, "--for=condition=Ready", "pod", "--all", "--timeout=2m")
	logs, _ := c.tryKubectl(t, "logs", "-n", namespace, "-l", "app", "--prefix")
	require.NoError(t, err, "%s\n%s", out, logs)

	for _, sidecar := range []string{"java", "dotnet"} {
		api := "http://" + c.kubectl(t, "get", "pod", "-n", namespace, sidecar, "-o", "jsonpath={.status.podIP}") + ":3500/v1.0/"
		for _, call := range []struct{ path, body, read, want string }{
			{"state/kvstore", `[{"key": "k", "value": "saved"}]`, "state/kvstore/k", `"saved"`},
			{"jobs/j", `{"dueTime": "1h", "data": "planned", "overwrite": true}`, "jobs/j", `"planned"`},
		} {
			eventually.NoError(t, time.Minute, func() error {
				out, err := c.run(t, filepath.Join(c.dir, "in-node"), "curl", "-sS", "--fail-with-body", "--max-time", "10", "-d", call.body, api+call.path)
				if err != nil {
					return fmt.Errorf("%s: %w: %s", call.path, err, out)
				}
				return nil
			})
			got, err := c.get(t, api+call.read)
			require.NoError(t, err)
			require.Contains(t, got, call.want)
		}
		// The module for .NET waits for this line.
		require.Contains(t, c.kubectl(t, "logs", "-n", namespace, sidecar), "Internal gRPC server is running")
	}
}
