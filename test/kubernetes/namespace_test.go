//go:build kubernetes

package kubernetes

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// adminOf returns the kubeconfig of a new admin of a namespace, who has no other rights.
func (c cluster) adminOf(t testing.TB, namespace string) string {
	t.Helper()
	c.kubectl(t, "create", "serviceaccount", "tenant", "-n", namespace)
	c.kubectl(t, "create", "rolebinding", "tenant", "-n", namespace, "--clusterrole=admin", "--serviceaccount="+namespace+":tenant")
	config := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(config, []byte(c.kubectl(t, "config", "view", "--raw", "--minify")), 0o600))
	c.kubectl(t, "--kubeconfig", config, "config", "set-credentials", "tenant", "--token="+c.kubectl(t, "create", "token", "tenant", "-n", namespace))
	c.kubectl(t, "--kubeconfig", config, "config", "set-context", "--current", "--user=tenant", "--namespace="+namespace)
	return config
}

// namespaceAdmin runs the commands as an admin of the namespace default.
func namespaceAdmin(t *testing.T, c cluster) {
	config := c.adminOf(t, "default")
	defer c.kubectl(t, "delete", "rolebinding/tenant", "serviceaccount/tenant")

	require.Regexp(t, `(?s)apps of the namespace default.*default +counters`, c.dapr(t, "list", "-k", "--kubeconfig", config))
	require.Regexp(t, `counters +counters-\S+ +True +Connected +Connected`, c.dapr(t, "status", "-k", "--kubeconfig", config))
	jobs := c.dapr(t, "scheduler", "list", "-k", "--kubeconfig", config)
	require.Contains(t, jobs, "actor/counter/clock/tick")
	require.Contains(t, jobs, "the sidecars of the namespace were asked")
	findings := c.dapr(t, "doctor", "-k", "-o", "table", "--kubeconfig", config)
	require.Contains(t, findings, "only the namespace default is checked")
	require.Regexp(t, `connections +ok`, findings)
	require.Regexp(t, `resources +ok`, findings, "the role admin includes our resources")
}
