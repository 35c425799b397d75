//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// Each event of the backlog has 1 MB.
const backlogTopics, backlogEvents = 20, 100

// TestBacklog starts a sidecar with a memory limit of 256 MiB on a backlog of 2 GB. Half of the topics are ordered, and
// each tenth event fails once. It leaves the cluster as it was.
func TestBacklog(t *testing.T) {
	tier.Second(t, "moves 2 GB through a cluster")
	startedCluster(t).runSteps(t, []step{
		{name: "the backlog is published", do: publishBacklog},
		{name: "a new pod works it off", do: workOffBacklog},
		{name: "everything is removed", do: func(t *testing.T, c cluster) { c.removeWithRedis(t, "testdata/backlog.yaml") }},
	})
}

func publishBacklog(t *testing.T, c cluster) {
	c.installWithRedis(t, initialise)
	c.kubectl(t, "apply", "-f", "testdata/backlog.yaml")
	p := c.waitForPod(t, "app=scanner", "2/2")
	for topic := range backlogTopics {
		c.kubectl(t, "get", "--raw", fmt.Sprintf("/api/v1/namespaces/default/pods/%s:8080/proxy/fill/scans-%d/%d", p.Metadata.Name, topic, backlogEvents))
	}
	c.kubectl(t, "delete", "deployment/scanner", "--cascade=foreground")
}

func workOffBacklog(t *testing.T, c cluster) {
	const subscription = `---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: scans-%d}
spec: {pubsubname: scans, topic: scans-%[1]d, routes: {default: /events}, metadata: {%s}}
`
	var all []byte
	for topic := range backlogTopics {
		all = fmt.Appendf(all, subscription, topic, []string{"", "orderedBy: data.key"}[topic%2])
	}
	file := filepath.Join(t.TempDir(), "subscriptions.yaml")
	require.NoError(t, os.WriteFile(file, all, 0o600))
	c.kubectl(t, "apply", "-f", file, "-f", "testdata/backlog.yaml")
	defer c.kubectl(t, "delete", "-f", file)
	p := c.waitForPod(t, "app=scanner", "2/2")
	require.Equal(t, "256Mi", c.kubectl(t, "get", "pod", p.Metadata.Name, "-o", `jsonpath={.spec.initContainers[?(@.name=="daprd")].resources.limits.memory}`))

	sidecar := 0
	for pid, name := range c.processes(t, p) {
		if strings.HasPrefix(name, "daprd") {
			sidecar = pid
		}
	}
	peak := 0
	eventually.NoError(t, 10*time.Minute, func() error {
		peak = max(peak, memory(t, sidecar, "Anonymous")) // fails once the sidecar has been killed
		handled, err := c.get(t, "http://"+p.Status.PodIP+":8080/handled")
		if err == nil && strings.TrimSpace(handled) != strconv.Itoa(backlogTopics*backlogEvents) {
			return fmt.Errorf("the app has handled %s events", handled)
		}
		return err
	})
	for _, s := range c.waitForPod(t, "app=scanner", "2/2").containers() {
		require.Zero(t, s.RestartCount, s.Name)
	}
	t.Logf("the sidecar's private memory reached %d MiB", peak>>10)
}
