//go:build emulated

package portable

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func newWindows(t *testing.T) machine {
	t.Helper()
	if !windows {
		t.Skip("a test of Windows")
	}
	return newMachine(t)
}

func TestInitAndUninstall(t *testing.T) {
	m := newWindows(t)
	require.Equal(t, "Runtime version: n/a", lastLine(m.succeeds("version")))
	output := m.succeeds("init")
	require.Contains(t, output, `Created `+m.home+`\.dapr\bin\daprd.exe`)
	require.Contains(t, output, "\nSuccess! The runtime is installed in "+m.home+`\.dapr`, "the line must not begin with a symbol")
	require.FileExists(t, filepath.Join(m.dir, ".dapr", "bin", "daprd.exe"))
	require.NotContains(t, m.succeeds("version"), "n/a")
	require.Equal(t, "No Dapr instances found.", lastLine(m.succeeds("list")))
	m.succeeds("uninstall")
	require.NoDirExists(t, filepath.Join(m.dir, ".dapr"))
}

func lastLine(output string) string {
	output = strings.TrimSpace(output)
	return output[strings.LastIndexByte(output, '\n')+1:]
}

func TestHomeDirectory(t *testing.T) {
	m := newWindows(t)
	m.home = "" // DAPR_RUNTIME_PATH is empty
	require.Contains(t, m.succeeds("init"), `\.dapr`)
	found, err := filepath.Glob(filepath.Join(drive, "users", "*", ".dapr", "bin", "daprd.exe"))
	require.NoError(t, err)
	require.Len(t, found, 1)
	m.succeeds("uninstall")
	require.NoFileExists(t, found[0])
}

func TestRun(t *testing.T) {
	m := newWindows(t)
	s := m.start(false, "orders", `.\testapp.exe`, "say", "marked-orders", "save", "k", "in sqlite", "load", "k", "serve")
	s.waitFor("== APP == 204")
	s.waitFor(`== APP == 200 "in sqlite"`)
	require.Contains(t, m.succeeds("invoke", "--app-id", "orders", "--method", "echo", "--data", `{"a":1}`), `POST {"a":1}`)
	require.Contains(t, m.succeeds("list"), "orders")
	require.Contains(t, m.succeeds("logs", "--app-id", "orders"), "== APP == serving")
	require.NotEmpty(t, processes(t, "marked-orders"), "the other tests rely on this")

	require.Contains(t, m.succeeds("stop", "--app-id", "orders"), "app stopped successfully: orders")
	s.waitForExit()
	s.waitFor("terminated signal received: shutting down")
	m.nothingLeftOf("orders")
}

func TestStopOneOfSeveral(t *testing.T) {
	m := newWindows(t)
	m.succeeds("init")
	one := m.start(false, "one", `.\testapp.exe`, "say", "marked-one", "spawn", "wait")
	other := m.start(false, "other", `.\testapp.exe`, "say", "marked-other", "spawn", "wait")
	m.succeeds("stop", "--app-id", "one")
	one.waitForExit()
	nothingLeft(t, "marked-one")
	require.Len(t, m.list(), 1)
	require.NotEmpty(t, processes(t, "marked-other"))
	m.succeeds("stop", "--app-id", "other")
	other.waitForExit()
	nothingLeft(t, "marked-other")
}

func TestControlC(t *testing.T) {
	m := newWindows(t)
	s := m.start(true, "typed", `.\testapp.exe`, "say", "marked-typed", "daemon", "say", "marked-typed", "deaf", "wait")
	s.waitFor("\x1b[92;1m== APP == ") // in colour
	_, err := s.console.WriteString("\x03")
	require.NoError(t, err)
	s.waitFor("terminated signal received: shutting down")
	s.waitForExit()
	m.nothingLeftOf("typed")
}

// Only Ctrl-C makes the JVM run its shutdown hooks. Wine delivers no Ctrl-Break, so an app that cleans up got Ctrl-C.
func TestJavaAppShutsDown(t *testing.T) {
	m := newWindows(t)
	require.NoError(t, os.Link(filepath.Join(programDir, "testapp.exe"), filepath.Join(m.dir, "java.exe")))
	java := []string{m.home + `\java.exe`, "careful", "130", "say", "marked-java", "serve"}
	s := m.start(true, "java", java...)
	m.succeeds("stop", "--app-id", "java")
	s.waitFor("cleaned up")
	s.waitForExit()
	require.Zero(t, s.cmd.ProcessState.ExitCode(), s.output.String())

	// This CLI ignores Ctrl-C, which the app must not inherit.
	m.succeeds(append([]string{"run", "--detach", "--app-id", "detached", "--app-port", freePort(t), "--"}, java...)...)
	m.succeeds("stop", "--app-id", "detached")
	m.waitFor("cleaned up", "logs", "--app-id", "detached")
	m.nothingLeftOf("java")
}

// If the CLI is killed, its app and sidecar must end, too.
func TestKilledCLI(t *testing.T) {
	m := newWindows(t)
	s := m.start(false, "killed", `.\testapp.exe`, "say", "marked-killed", "daemon", "say", "marked-killed", "deaf", "wait")
	kill := exec.Command("wine", "taskkill", "/F", "/PID", strconv.Itoa(m.find("killed").CLIPID))
	out, err := kill.CombinedOutput()
	require.NoError(t, err, string(out))
	s.waitForExit()
	m.nothingLeftOf("killed")
}

func TestExitCode(t *testing.T) {
	m := newWindows(t)
	output, code := m.dapr("run", "--app-id", "ends", "--log-level", "error", "--", `.\testapp.exe`, "env", "APP_ID", "exit", "3")
	require.Equal(t, 3, code, output)
	require.Contains(t, output, "== APP == APP_ID=ends\n")
	require.Contains(t, output, "\nThe app exited with code 3\n")
	require.Empty(t, m.list())
}

// npm and many other commands are batch files.
func TestBatchFile(t *testing.T) {
	m := newWindows(t)
	require.NoError(t, os.WriteFile(filepath.Join(m.dir, "npm start.cmd"), []byte("@\"C:\\Program Files\\dapr\\testapp.exe\" %*\r\n"), 0o600))
	output, code := m.dapr("run", "--app-id", "batch", "--log-level", "error", "--", m.home+`\npm start.cmd`, "say", "a&echo b", "exit", "4")
	require.Equal(t, 4, code, output)
	require.Contains(t, output, "== APP == a&echo b\n")
}

// Windows cannot replace a running program, but can rename it.
func TestUpgradeWhileAppRuns(t *testing.T) {
	m := newWindows(t)
	s := m.start(false, "running", `.\testapp.exe`, "say", "marked-running", "wait")
	inventory := filepath.Join(m.dir, ".dapr", "inventory.json")
	data, err := os.ReadFile(inventory)
	require.NoError(t, err)
	var content struct {
		Version string           `json:"version"`
		Entries []map[string]any `json:"entries"`
	}
	require.NoError(t, json.Unmarshal(data, &content))
	for _, e := range content.Entries {
		if e["path"] == "bin/daprd.exe" {
			e["sha256"] = strings.Repeat("0", 64)
		}
	}
	data, err = json.Marshal(content)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(inventory, data, 0o600))

	require.Contains(t, m.succeeds("init"), `.dapr\bin\daprd.exe`)
	require.Len(t, m.list(), 1, "the app must keep running")
	renamed := filepath.Join(m.dir, ".dapr", "bin", ".daprd.exe.old0")
	m.succeeds("stop", "--app-id", "running")
	s.waitForExit()
	m.succeeds("init")
	require.NoFileExists(t, renamed)
}
