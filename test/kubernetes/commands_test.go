//go:build kubernetes

package kubernetes

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// ofCounters runs a dapr command for the app counters, which must succeed, and returns its output.
func (c cluster) ofCounters(t *testing.T, args ...string) string {
	t.Helper()
	return c.dapr(t, append(args, "-k", "-a", "counters")...)
}

func stateCommands(t *testing.T, c cluster) {
	require.Contains(t, c.daprFails(t, "state", "list", "-k"), "choose one of counters, load with --app-id")
	c.ofCounters(t, "state", "set", "note-1", `"first note"`)
	c.ofCounters(t, "state", "set", "note-2", "second note", "--raw")
	require.Contains(t, c.ofCounters(t, "state", "get", "note-1"), `"first note"`)
	require.Contains(t, c.ofCounters(t, "state", "get", "note-2"), "second note")
	require.Contains(t, c.ofCounters(t, "state", "list", "note-"), "note-2\n")
	c.ofCounters(t, "state", "delete", "note-2")
	keys := c.ofCounters(t, "state", "list", "note-")
	require.Contains(t, keys, "note-1\n")
	require.NotContains(t, keys, "note-2")
}

// topicCommands replays an event that the app fails until its state has the key open.
func topicCommands(t *testing.T, c cluster) {
	waitForDeadLetters := func(n int) {
		t.Helper()
		row := regexp.MustCompile(fmt.Sprintf(`events +orders +counters +2 +0 +%d +failed`, n))
		eventually.NoError(t, time.Minute, func() error {
			if out, err := c.run(t, c.cli, "topics", "-k"); err != nil || !row.MatchString(out) {
				return fmt.Errorf("no row %s in:\n%s", row, out)
			}
			return nil
		})
	}
	waitForDeadLetters(0)
	c.kubectl(t, "exec", "deployment/counters", "-c", "probe", "--", "/probe", "publish", `{"item":"hat"}`)
	waitForDeadLetters(1)
	require.Contains(t, c.ofCounters(t, "topics", "peek", "orders", "--dead-letters"), `{"item":"hat"}`)
	c.ofCounters(t, "state", "set", "open", "true")
	require.Contains(t, c.ofCounters(t, "topics", "replay", "orders"), "Replayed 1 dead letter of counters")
	waitForDeadLetters(0)
}

func workflowCommands(t *testing.T, c cluster) {
	id := regexp.MustCompile(`order-\d+-0-\d+`).FindString(c.ofCounters(t, "workflow", "list", "--filter-status", "COMPLETED"))
	require.NotEmpty(t, id)
	history := c.ofCounters(t, "workflow", "history", id)
	require.Contains(t, history, "ExecutionStarted")
	require.Contains(t, history, "approval")
	checked := c.dapr(t, "workflow", "check", "-k", "-a", "counters", "--filter-status", "COMPLETED", "--", c.loadProbe(t), "work")
	require.Regexp(t, `The new code fits [1-9]\d+ of \d+ instance`, checked)
}
