//go:build kubernetes

package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// TestChart installs the chart without the dapr command. It leaves the cluster as it
// was.
func TestChart(t *testing.T) {
	c := startedCluster(t)
	c.loadRuntime(t)
	c.loadProbe(t)
	out, err := exec.Command("go", "run", "../../embed/packchart", "-time", time.Now().Format(time.RFC3339), "-out", c.chart()).CombinedOutput()
	require.NoError(t, err, string(out))
	c.runSteps(t, []step{
		{name: "with helm", do: withHelm},
		{name: "as plain manifests", do: asManifests},
	})
}

// helm runs a helm command, which must succeed.
func (c cluster) helm(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.run(t, filepath.Join(c.bin, "helm"), args...)
	require.NoError(t, err, "helm %v\n%s", args, out)
	return out
}

func (c cluster) chart() string { return filepath.Join(c.dir, "dapr_chart.tgz") }

// checkInjection starts an app, waits for its sidecar, and removes the app.
func (c cluster) checkInjection(t *testing.T) {
	t.Helper()
	status(t, c)
	c.waitForInjector(t)
	c.kubectl(t, "apply", "-f", "testdata/newcomer.yaml")
	c.waitForPod(t, "app=newcomer", "2/2")
	require.Regexp(t, `default\s+newcomer\s`, c.dapr(t, "list", "-k"))
	c.removeNewcomer(t)
}

// waitForSentryLog waits until sentry logs JSON, or text. After an upgrade the old pod still has
// a log, and kubectl fails if that pod ends meanwhile.
func (c cluster) waitForSentryLog(t *testing.T, asJSON bool) {
	t.Helper()
	eventually.NoError(t, time.Minute, func() error {
		log, err := c.tryKubectl(t, "logs", "-n", controlPlane, "-l", "app=dapr-sentry", "--tail=-1")
		if err != nil || strings.Contains(log, `"level":"info"`) != asJSON {
			return fmt.Errorf("JSON is expected: %t, but the log is: %s", asJSON, log)
		}
		return nil
	})
}

func withHelm(t *testing.T, c cluster) {
	t.Log(c.helm(t, "install", "dapr", c.chart(), "-n", controlPlane, "--create-namespace", "--wait", "--timeout", "2m"))
	c.upgradeAfterEnforcer(t)
	c.checkInjection(t)
	require.Contains(t, c.daprFails(t, "init", "-k"), "is already installed in the namespace "+controlPlane)

	// The dapr command and helm can change each other's releases.
	version := c.services(t)["dapr-operator"].Version
	c.dapr(t, "upgrade", "-k", "--runtime-version", version, "--timeout", "120", "--set", "global.logAsJson=true")
	c.waitForSentryLog(t, true)
	c.helm(t, "upgrade", "dapr", c.chart(), "-n", controlPlane, "--reuse-values", "--set", "global.logAsJson=false", "--wait", "--timeout", "2m")
	c.waitForSentryLog(t, false)
	var history []struct {
		Revision int
		Status   string
	}
	require.NoError(t, json.Unmarshal([]byte(c.helm(t, "history", "dapr", "-n", controlPlane, "-o", "json")), &history))
	require.Len(t, history, 4)
	require.Equal(t, "deployed", history[3].Status)

	c.helm(t, "uninstall", "dapr", "-n", controlPlane, "--wait")
	require.Contains(t, c.kubectl(t, "get", "customresourcedefinitions", "-o", "name"), "components.dapr.io", "Helm keeps definitions")
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	// Helm also keeps the namespace, which contains the operator's lease.
	c.kubectl(t, "delete", "namespace", controlPlane)
	c.nothingLeft(t)
}

func asManifests(t *testing.T, c cluster) {
	definitions, all := filepath.Join(c.dir, "definitions.yaml"), filepath.Join(c.dir, "all.yaml")
	require.NoError(t, os.WriteFile(definitions, []byte(strings.ReplaceAll(c.helm(t, "show", "crds", c.chart()), deniedNamespace, controlPlane)), 0o600))
	require.NoError(t, os.WriteFile(all, []byte(c.helm(t, "template", "dapr", c.chart(), "-n", controlPlane)), 0o600))
	c.kubectl(t, "apply", "--server-side", "-f", definitions)
	c.kubectl(t, "create", "namespace", controlPlane)
	c.kubectl(t, "apply", "--server-side", "-f", all)
	for _, workload := range []string{
		"deployment/dapr-operator", "deployment/dapr-sentry", "deployment/dapr-sidecar-injector", "statefulset/dapr-placement-server",
		"statefulset/" + scheduler, "deployment/" + schedulerBackup,
	} {
		c.kubectl(t, "rollout", "status", workload, "-n", controlPlane, "--timeout=90s")
	}
	c.checkInjection(t)
	// Applying the same manifests again keeps the fields that the services have
	// written.
	c.kubectl(t, "apply", "--server-side", "-f", all)
	c.checkInjection(t)

	c.kubectl(t, "delete", "-f", all)
	c.kubectl(t, "delete", "namespace", controlPlane)
	c.kubectl(t, "delete", "-f", definitions)
	c.nothingLeft(t)
}
