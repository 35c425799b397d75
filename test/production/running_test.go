//go:build linux

package production

import (
	"regexp"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// deploy is a shell function whose arguments are an instance ID and an environment. Each deployment takes ten minutes.
const deploy = `deploy() { dapr workflow run deploy -i $1 --input "{\"environment\": \"$2\", \"version\": \"private-$1\"}"; }
`

func TestAQueueSurvivesAKillAndPurges(t *testing.T) {
	t.Parallel()
	m := newDeployment(t)
	app := m.startPatterns()
	m.sh(deploy + "for id in v1 v2 v3 v4; do deploy $id live; done; deploy other staging")
	m.awaitStatus("other", "RUNNING")
	require.NoError(t, syscall.Kill(m.sidecar().PID, syscall.SIGKILL))
	app.Wait()
	app = m.startPatterns()
	m.sh(deploy + "deploy v5 live")
	expect := func(running string, pending ...string) {
		t.Helper()
		m.awaitStatus(running, "RUNNING")
		require.ElementsMatch(t, pending, regexp.MustCompile(`\bv\d\b`).FindAllString(m.sh("dapr workflow list --filter-status PENDING"), -1))
	}
	expect("v1", "v2", "v3", "v4", "v5")
	require.Contains(t, m.rows(), ".queue||")
	require.NotContains(t, m.rows(), "private-")

	m.sh("dapr workflow terminate v2; dapr workflow terminate v1")
	expect("v3", "v4", "v5")
	m.sh(deploy + "deploy v1 live; dapr workflow purge --force v4; dapr workflow purge --force v3")
	expect("v5", "v1")
	m.sh("dapr workflow terminate v5")
	expect("v1")
	require.NotRegexp(t, "installed private-v[24]", app.Log())

	m.sh("dapr workflow terminate v1; dapr workflow terminate other")
	app.Await("the empty queue has no rows", func() bool { return m.query("SELECT key FROM state WHERE key LIKE '%.queue||%'") == "" })
}

// The profile allows ten deployments, and one for each environment. The clock also runs between the jumps, so each check is in
// the middle of a deployment.
func TestAQueueFollowsVirtualTime(t *testing.T) {
	t.Parallel()
	newMachine(t).sh(`dapr test -f patterns/python -a patterns -- bash -exc '` + deploy + `
		has() { test "$(dapr workflow list --filter-status $1 | grep -ow "v[0-9]" | sort | xargs)" = "$2"; }
		for n in {1..9}; do deploy other$n region$n; done
		for id in v1 v2 v3 v4; do deploy $id live; done
		deploy v5 staging
		dapr test advance 5m
		has PENDING "v2 v3 v4 v5"
		dapr test advance 10m
		has RUNNING "v2 v5"
		dapr test advance 20m # Within one jump, each instance begins at the end of the one before it.
		has RUNNING v4
		dapr test advance 10m
		has COMPLETED "v1 v2 v3 v4 v5"'`)
}
