//go:build kubernetes

package kubernetes

import (
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// eventsAndWorkflows follows a delayed event to a workflow whose activity times out. Its lifecycle event starts a second
// workflow, which another event completes.
func eventsAndWorkflows(t *testing.T, c cluster) {
	c.kubectl(t, "apply", "-f", "testdata/events.yaml")
	defer c.kubectl(t, "wait", "--for=delete", "pod", "-l", "app=worker", "--timeout=60s")
	defer c.kubectl(t, "delete", "-f", "testdata/events.yaml")
	c.waitForPod(t, "app=worker", "2/2")
	publish := func(args ...string) {
		c.dapr(t, append([]string{"publish", "-k", "--app-id", "worker", "--pubsub", "bus", "--topic", "plans"}, args...)...)
	}
	delayed := func() string { return c.dapr(t, "topics", "delayed", "plans", "-k", "-a", "worker") }

	const hanging = `{"id": "hanging", "plan": [{"chain": 1, "work": 3600000000000}]}`
	publish("--deliver-key", "the-key", "--deliver-after", "24h", "--data", hanging)
	require.Contains(t, delayed(), "the-key")
	publish("--deliver-key", "the-key", "--deliver-after", "1s", "--data", hanging)
	publish("--data", `{"go": "after-hanging"}`)
	completed := regexp.MustCompile(`after-hanging +COMPLETED`)
	eventually.NoError(t, time.Minute, func() error {
		if out, _ := c.run(t, c.cli, "workflow", "list", "-k", "-a", "worker"); !completed.MatchString(out) {
			return errors.New(out)
		}
		return nil
	})
	require.Contains(t, c.dapr(t, "workflow", "history", "hanging", "-k", "-a", "worker"), "ActivityTimeout")
	require.NotContains(t, delayed(), "the-key")
}
