//go:build unix

package portable

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMainJob does what a new user does, and then finds the data again in a second run.
func TestMainJob(t *testing.T) {
	m := newMachine(t)
	require.Contains(t, m.succeeds("init"), "Success!")
	app := []string{targetPath(filepath.Join(programDir, executable("testapp"))), "say", "marked-main-job", "subscribe", "orders", "actors", "workflows", "serve"}
	stop := func(s *started) {
		require.Contains(t, m.succeeds("stop", "--app-id", "main-job"), "app stopped successfully")
		s.waitForExit()
		m.nothingLeftOf("main-job")
	}

	s := m.start(false, "main-job", app...)
	m.succeeds("state", "set", "order-1", `{"item":"hat"}`)
	require.JSONEq(t, `{"item":"hat"}`, m.succeeds("state", "get", "order-1"))

	m.succeeds("publish", "--publish-app-id", "main-job", "--pubsub", "pubsub", "--topic", "orders", "--data", `{"item":"coat"}`)
	s.waitFor(`"data":{"item":"coat"}`)

	// A second app calls the first through both sidecars.
	called := m.succeeds("run", "--app-id", "caller", "--", app[0], "call", "main-job", "echo")
	require.Contains(t, called, "200 POST")

	m.waitFor("Counter", "actor", "list")
	require.Regexp(t, `^2\n`, m.succeeds("actor", "invoke", "Counter", "ann", "add", "--data", "2"))

	m.waitFor("started successfully", "workflow", "run", "greet", "--instance-id", "greeting", "--input", `"ann"`)
	m.waitFor(`"hello ann"`, "workflow", "explain", "greeting")
	m.succeeds("workflow", "run", "wait", "--instance-id", "waiting", "--input", `"for the second run"`)
	m.waitFor("for the second run", "workflow", "explain", "waiting")
	stop(s)

	s = m.start(false, "main-job", app...)
	require.JSONEq(t, `{"item":"hat"}`, m.succeeds("state", "get", "order-1"))
	m.waitFor("Counter", "actor", "list")
	require.Regexp(t, `^5\n`, m.succeeds("actor", "invoke", "Counter", "ann", "add", "--data", "3"))
	m.waitFor("", "workflow", "raise-event", "waiting/go", "--input", `"resumed"`)
	m.waitFor("waiting", "workflow", "list", "--filter-status", "COMPLETED", "--output", "ids")
	stop(s)

	require.NotEmpty(t, processes(t, m.home), "the local service")
	m.succeeds("uninstall")
	nothingLeft(t, m.home)
}
