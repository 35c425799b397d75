//go:build kubernetes

package kubernetes

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// previousVersion begins the version that .ci/deps gives the previous release.
const previousVersion = "0.0.0-"

// previous returns the cluster with the dapr command of the previous release.
func (c cluster) previous(t *testing.T) cluster {
	t.Helper()
	var err error
	c.cli, err = filepath.Abs(filepath.Join("..", "..", ".cache", "previous", "dapr"))
	require.NoError(t, err)
	require.FileExists(t, c.cli, "run .ci/deps previous")
	return c
}

// previousImage returns the archive with the image of the previous release.
func (c cluster) previousImage(t *testing.T) string {
	t.Helper()
	return filepath.Join(filepath.Dir(c.previous(t).cli), "image.tar")
}

// upgradeControlPlane goes from the previous release to today's, and changes a setting.
func upgradeControlPlane(t *testing.T, c cluster) {
	old, tables := c.leaders(t), c.tables(t)
	require.Contains(t, c.services(t)["dapr-operator"].Version, previousVersion)
	out := c.dapr(t, "upgrade", "-k", "--timeout", "300", "--set", "global.logAsJson=true")
	require.Equal(t, 2, strings.Count(out, "can pause for a few seconds"), "placement and the scheduler only fail over")
	c.waitForSentryLog(t, true)
	eventually.NoError(t, time.Minute, func() error { return c.threeReady(t) })
	status(t, c)
	services := c.services(t)
	for name, s := range services {
		require.NotContains(t, s.Version, previousVersion, name)
	}
	require.Contains(t, c.dapr(t, "upgrade", "-k", "--runtime-version", services["dapr-operator"].Version), "Nothing to do")
	eventually.NoError(t, time.Minute, func() error {
		if c.leaders(t)["dapr-operator"].Metadata.Name == old["dapr-operator"].Metadata.Name {
			return fmt.Errorf("%s still leads", old["dapr-operator"].Metadata.Name)
		}
		return c.placed(t, tables)
	})
}

// upgradeSidecars is replaceSidecars, after which the reminder must still fire.
func (tr *traffic) upgradeSidecars(t *testing.T, c cluster) {
	tr.replaceSidecars(t, c)
	tr.reminders().waitForReminders(t)
}

// replaceSidecars gives the pods of all apps the control plane's version. The traffic's own is last, and begins a new record.
func (tr *traffic) replaceSidecars(t *testing.T, c cluster) {
	tr.step(tr.replaceHosts, calls)(t, c)
	old := tr.pod
	c.kubectl(t, "delete", "pod", old.Metadata.Name, "--wait=false")
	tr.await(t)
	require.NotEqual(t, old.sidecarImage(), tr.pod.sidecarImage())
}

func (tr *traffic) replaceHosts(t *testing.T, c cluster) {
	c.kubectl(t, "rollout", "restart", "deployment/shop")
	require.Contains(t, c.dapr(t, "restart", "-k", "counters", "--timeout", "180"), "app restarted successfully: counters")
	old := tr.pod.sidecarImage()
	for _, p := range c.pods(t, "app=counters") {
		require.NotEqual(t, old, p.sidecarImage(), "the command waits for all new pods")
	}
	c.waitForHosts(t)
	for _, p := range c.pods(t, "app=shop") {
		require.NotEqual(t, old, p.sidecarImage())
	}
}

var runningWithSidecar = regexp.MustCompile(` (2/2|3/3) +Running `)

// waitForHosts waits until both apps have two ready pods, and no others.
func (c cluster) waitForHosts(t *testing.T) {
	t.Helper()
	eventually.NoError(t, 3*time.Minute, func() error {
		pods := c.kubectl(t, "get", "pods", "-l", "app in (counters,shop)", "--no-headers")
		if strings.Count(pods, "\n") != 3 || len(runningWithSidecar.FindAllString(pods, -1)) != 4 {
			return fmt.Errorf("the pods are:\n%s", pods)
		}
		return nil
	})
}
