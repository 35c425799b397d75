//go:build wine

// Package windows tests the programs for Windows with wine. Start it with run.sh.
// docs/contributing.md lists what wine cannot test.
package windows

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/freeport"
	"github.com/hyperdapr/dapr/test/eventually"
	"github.com/hyperdapr/dapr/test/lockedbuffer"
)

const timeout = time.Minute

// programs is the folder with the programs under test. drive is the folder of drive C:.
var programs, drive string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	prefix := os.Getenv("WINEPREFIX")
	if prefix == "" {
		fmt.Println("WINEPREFIX is not set: run \"make test-windows\"")
		return 1
	}
	drive = filepath.Join(prefix, "drive_c")
	// The path contains a space.
	programs = filepath.Join(drive, "Program Files", "dapr")
	build := exec.Command("go", "build", "-o", filepath.Join(programs, "testapp.exe"), "./test/e2e/testapp")
	build.Dir = filepath.Join("..", "..")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=windows", "GOARCH=amd64")
	if out, err := build.CombinedOutput(); err != nil {
		fmt.Printf("build the app: %v\n%s", err, out)
		return 1
	}
	cli, err := os.ReadFile(filepath.Join("..", "..", "dist", "windows_amd64", "dapr.exe"))
	if err == nil {
		err = os.WriteFile(filepath.Join(programs, "dapr.exe"), cli, 0o755)
	}
	if err != nil {
		fmt.Printf("%v: run \"make test-windows\"\n", err)
		return 1
	}
	return m.Run()
}

// machine is a runtime folder.
type machine struct {
	t *testing.T
	// home and folder are the same folder, as a Windows path and as a Linux path.
	home, folder string
}

func newMachine(t *testing.T) machine {
	t.Helper()
	name := "Ada " + strings.ReplaceAll(t.Name(), "/", " ")
	m := machine{t: t, home: `C:\` + name, folder: filepath.Join(drive, name)}
	require.NoError(t, os.Mkdir(m.folder, 0o755))
	t.Cleanup(func() {
		for _, i := range m.list() {
			m.dapr("stop", "--app-id", i.AppID)
		}
	})
	return m
}

func (m machine) command(args ...string) *exec.Cmd {
	cmd := exec.Command("wine", append([]string{`C:\Program Files\dapr\dapr.exe`}, args...)...)
	cmd.Dir = programs
	// The processes of wine keep the pipes open.
	cmd.WaitDelay = time.Second
	cmd.Env = append(os.Environ(), "DAPR_RUNTIME_PATH="+m.home)
	return cmd
}

// dapr runs a command and returns its output, with Unix line ends.
func (m machine) dapr(args ...string) (output string, code int) {
	m.t.Helper()
	cmd := m.command(args...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	require.NoError(m.t, cmd.Start())
	timer := time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() })
	_ = cmd.Wait() // the caller checks the exit code
	require.True(m.t, timer.Stop(), "dapr %v does not end", args)
	return strings.ReplaceAll(out.String(), "\r", ""), cmd.ProcessState.ExitCode()
}

func (m machine) succeeds(args ...string) string {
	m.t.Helper()
	output, code := m.dapr(args...)
	require.Zero(m.t, code, output)
	return output
}

// instance is an app in the output of "dapr list".
type instance struct {
	AppID    string
	CLIPID   int
	AppPID   int
	DaprdPID int
}

func (m machine) list() []instance {
	m.t.Helper()
	var list []instance
	require.NoError(m.t, json.Unmarshal([]byte(m.succeeds("list", "-o", "json")), &list))
	return list
}

func (m machine) find(appID string) instance {
	m.t.Helper()
	for _, i := range m.list() {
		if i.AppID == appID {
			return i
		}
	}
	m.t.Fatalf("%s is not listed", appID)
	return instance{}
}

// started is a running "dapr run".
type started struct {
	t       *testing.T
	cmd     *exec.Cmd
	console *os.File // may be nil
	done    chan struct{}
	output  lockedbuffer.Buffer
}

// start starts an app and waits until it is ready.
func (m machine) start(onConsole bool, appID string, app ...string) *started {
	m.t.Helper()
	s := &started{t: m.t, done: make(chan struct{})}
	s.cmd = m.command(append([]string{"run", "--app-id", appID, "--app-port", freePort(m.t), "--log-level", "error", "--"}, app...)...)
	if onConsole {
		s.cmd.Env = append(s.cmd.Env, "TERM=xterm")
		console, err := pty.StartWithSize(s.cmd, &pty.Winsize{Rows: 50, Cols: 200})
		require.NoError(m.t, err)
		s.console = console
		go func() {
			buf := make([]byte, 4096)
			for {
				n, err := console.Read(buf)
				_, _ = s.output.Write(buf[:n])
				if err != nil {
					return
				}
			}
		}()
	} else {
		s.cmd.Stdout, s.cmd.Stderr = &s.output, &s.output
		require.NoError(m.t, s.cmd.Start())
	}
	go func() {
		_ = s.cmd.Wait()
		close(s.done)
	}()
	s.waitFor("You're up and running!")
	return s
}

// freePort returns a port for an app.
func freePort(t *testing.T) string {
	t.Helper()
	l, err := freeport.Listen("127.0.0.1", 0, "")
	require.NoError(t, err)
	defer l.Close()
	return strconv.Itoa(freeport.Port(l))
}

// waitFor waits until the output contains the text.
func (s *started) waitFor(text string) {
	s.t.Helper()
	eventually.True(s.t, func() bool { return strings.Contains(s.output.String(), text) }, "the output has %q:\n%s", text, &s.output)
}

func (s *started) waitForExit() {
	s.t.Helper()
	select {
	case <-s.done:
	case <-time.After(timeout):
		s.t.Fatalf("dapr run does not end; its output:\n%s", s.output.String())
	}
}

// processes returns the command lines of Windows programs that contain the text.
func processes(t *testing.T, text string) []string {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	require.NoError(t, err)
	var found []string
	for _, f := range files {
		line, err := os.ReadFile(f)
		if err != nil {
			continue // the process has ended
		}
		words := strings.ReplaceAll(string(line), "\x00", " ")
		if strings.Contains(words, text) && strings.Contains(words, ".exe") {
			found = append(found, words)
		}
	}
	return found
}

// nothingLeft waits until no command line contains the text.
func nothingLeft(t *testing.T, text string) {
	t.Helper()
	var left []string
	eventually.Holds(timeout, func() bool {
		left = processes(t, text)
		return len(left) == 0
	})
	require.Empty(t, left, "still running")
}

// nothingLeftOf waits until all processes of an app have ended.
func (m machine) nothingLeftOf(appID string) {
	m.t.Helper()
	nothingLeft(m.t, "marked-"+appID)
	nothingLeft(m.t, "--app-id "+appID)
	require.Empty(m.t, m.list())
}

func TestInitAndUninstall(t *testing.T) {
	m := newMachine(t)
	require.Equal(t, "Runtime version: n/a", lastLine(m.succeeds("version")))
	output := m.succeeds("init")
	require.Contains(t, output, `Created `+m.home+`\.dapr\bin\daprd.exe`)
	require.Contains(t, output, "\nSuccess! The runtime is installed in "+m.home+`\.dapr`, "the line must not begin with a symbol")
	require.FileExists(t, filepath.Join(m.folder, ".dapr", "bin", "daprd.exe"))
	require.NotContains(t, m.succeeds("version"), "n/a")
	require.Equal(t, "No Dapr instances found.", lastLine(m.succeeds("list")))
	m.succeeds("uninstall")
	require.NoDirExists(t, filepath.Join(m.folder, ".dapr"))
}

func lastLine(output string) string {
	output = strings.TrimSpace(output)
	return output[strings.LastIndexByte(output, '\n')+1:]
}

func TestHomeFolder(t *testing.T) {
	m := newMachine(t)
	m.home = "" // DAPR_RUNTIME_PATH is empty
	require.Contains(t, m.succeeds("init"), `\.dapr`)
	found, err := filepath.Glob(filepath.Join(drive, "users", "*", ".dapr", "bin", "daprd.exe"))
	require.NoError(t, err)
	require.Len(t, found, 1)
	m.succeeds("uninstall")
	require.NoFileExists(t, found[0])
}

func TestRun(t *testing.T) {
	m := newMachine(t)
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
	m := newMachine(t)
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
	m := newMachine(t)
	s := m.start(true, "typed", `.\testapp.exe`, "say", "marked-typed", "daemon", "say", "marked-typed", "deaf", "wait")
	s.waitFor("\x1b[92;1m== APP == ") // in colour
	_, err := s.console.WriteString("\x03")
	require.NoError(t, err)
	s.waitFor("terminated signal received: shutting down")
	s.waitForExit()
	m.nothingLeftOf("typed")
}

// If the CLI is killed, its app and sidecar must end, too.
func TestKilledCLI(t *testing.T) {
	m := newMachine(t)
	s := m.start(false, "killed", `.\testapp.exe`, "say", "marked-killed", "daemon", "say", "marked-killed", "deaf", "wait")
	kill := exec.Command("wine", "taskkill", "/F", "/PID", strconv.Itoa(m.find("killed").CLIPID))
	out, err := kill.CombinedOutput()
	require.NoError(t, err, string(out))
	s.waitForExit()
	m.nothingLeftOf("killed")
}

func TestExitCode(t *testing.T) {
	m := newMachine(t)
	output, code := m.dapr("run", "--app-id", "ends", "--log-level", "error", "--", `.\testapp.exe`, "env", "APP_ID", "exit", "3")
	require.Equal(t, 3, code, output)
	require.Contains(t, output, "== APP == APP_ID=ends\n")
	require.Contains(t, output, "\nThe app exited with code 3\n")
	require.Empty(t, m.list())
}

// npm and many other commands are batch files.
func TestBatchFile(t *testing.T) {
	m := newMachine(t)
	require.NoError(t, os.WriteFile(filepath.Join(m.folder, "npm start.cmd"), []byte("@\"C:\\Program Files\\dapr\\testapp.exe\" %*\r\n"), 0o600))
	output, code := m.dapr("run", "--app-id", "batch", "--log-level", "error", "--", m.home+`\npm start.cmd`, "say", "a&echo b", "exit", "4")
	require.Equal(t, 4, code, output)
	require.Contains(t, output, "== APP == a&echo b\n")
}

// Windows cannot replace a running program, but can rename it.
func TestUpgradeWhileAppRuns(t *testing.T) {
	m := newMachine(t)
	s := m.start(false, "running", `.\testapp.exe`, "say", "marked-running", "wait")
	inventory := filepath.Join(m.folder, ".dapr", "inventory.json")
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
	renamed := filepath.Join(m.folder, ".dapr", "bin", ".daprd.exe.old0")
	m.succeeds("stop", "--app-id", "running")
	s.waitForExit()
	m.succeeds("init")
	require.NoFileExists(t, renamed)
}
