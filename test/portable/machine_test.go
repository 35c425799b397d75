//go:build unix

// Package portable runs the main job with real processes and no server. By default it tests the programs of this
// machine. Started with with.sh, it tests those of another platform: for Windows under Wine, and for Linux on
// another processor under qemu-user. docs/contributing/development.md lists what it cannot test there.
package portable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/programs"
)

// timeout is long, because emulated programs are slow.
const timeout = 4 * time.Minute

const root = "../.."

var (
	// target is the platform of the programs, such as linux_arm64. It is empty for this machine.
	target = os.Getenv("EMULATED_TARGET")
	// drive has all files of the tests. For Wine, it is drive C:.
	drive = os.Getenv("EMULATED_DRIVE")
	// programDir has the programs under test. For another platform, its path contains a space.
	programDir = filepath.Join(drive, "Program Files", "dapr")
	windows    = strings.HasPrefix(target, "windows_")
)

func TestMain(m *testing.M) {
	if err := install(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// install builds the app. For another platform, it takes dapr from the archive in RELEASE_DIR, or else from dist/TARGET.
func install() (err error) {
	if target == "" {
		programDir, err = programs.Build(root, "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane", "./test/e2e/testapp")
		return err
	}
	goos, goarch, _ := strings.Cut(target, "_")
	build := exec.Command("go", "build", "-o", filepath.Join(programDir, executable("testapp")), root+"/test/e2e/testapp")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch)

	get := exec.Command("cp", filepath.Join(root, "dist", target, executable("dapr")), programDir)
	if release := os.Getenv("RELEASE_DIR"); release != "" && windows {
		get = exec.Command("unzip", "-oq", filepath.Join(release, "dapr_"+target+".zip"), "-d", programDir)
	} else if release != "" {
		get = exec.Command("tar", "-xf", filepath.Join(release, "dapr_"+target+".tar.gz"), "-C", programDir)
	}
	for _, cmd := range []*exec.Cmd{build, get} {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", cmd, err, out)
		}
	}
	return nil
}

func executable(name string) string {
	if windows {
		return name + ".exe"
	}
	return name
}

// targetPath returns the name that the programs have for a file below drive.
func targetPath(path string) string {
	if windows {
		return "C:" + strings.ReplaceAll(strings.TrimPrefix(path, drive), "/", `\`)
	}
	return path
}

// machine is a runtime directory.
type machine struct {
	t *testing.T
	// home and directory are the same directory, for the programs and for the test.
	home, dir string
	// races is the variable that makes the test fail on a report of the race detector.
	races string
}

func newMachine(t *testing.T) machine {
	t.Helper()
	parent := drive
	if target == "" {
		parent = t.TempDir()
	}
	dir := filepath.Join(parent, "Ada "+strings.ReplaceAll(t.Name(), "/", " "))
	m := machine{t: t, home: targetPath(dir), dir: dir, races: programs.WatchRaces(t)}
	require.NoError(t, os.Mkdir(m.dir, 0o755))
	t.Cleanup(func() {
		for _, i := range m.list() {
			m.dapr("stop", "--app-id", i.AppID)
		}
		m.dapr("uninstall") // ends the local service
	})
	return m
}

func (m machine) command(args ...string) *exec.Cmd {
	dapr := targetPath(filepath.Join(programDir, executable("dapr")))
	cmd := exec.Command(dapr, args...)
	if windows {
		cmd = exec.Command("wine", append([]string{dapr}, args...)...)
	}
	cmd.Dir = programDir
	// The processes of wine keep the pipes open.
	cmd.WaitDelay = time.Second
	cmd.Env = append(os.Environ(), "HOME="+m.dir, "DAPR_RUNTIME_PATH="+m.home, m.races)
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

// waitFor repeats a command until it succeeds with the text in its output.
func (m machine) waitFor(text string, args ...string) {
	m.t.Helper()
	eventually.NoError(m.t, timeout, func() error {
		if output, code := m.dapr(args...); code != 0 || !strings.Contains(output, text) {
			return fmt.Errorf("dapr %v: exit code %d, and no %q in:\n%s", args, code, text, output)
		}
		return nil
	})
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
	run := []string{"run", "--app-id", appID, "--log-level", "error"}
	if slices.Contains(app, "serve") { // an app with a port is not ready until it listens
		run = append(run, "--app-port", freePort(m.t))
	}
	s.cmd = m.command(slices.Concat(run, []string{"--"}, app)...)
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
	eventually.Within(s.t, timeout, func() bool { return strings.Contains(s.output.String(), text) }, "the output has %q:\n%s", text, &s.output)
}

func (s *started) waitForExit() {
	s.t.Helper()
	select {
	case <-s.done:
	case <-time.After(timeout):
		s.t.Fatalf("dapr run does not end; its output:\n%s", s.output.String())
	}
}

// processes returns the command lines of the programs under test that contain the text.
func processes(t *testing.T, text string) []string {
	t.Helper()
	var found []string
	for _, line := range commandLines(t) {
		if strings.Contains(line, text) && strings.Contains(line, executable("")) {
			found = append(found, line)
		}
	}
	return found
}

// commandLines returns those of all processes. macOS has no /proc, and a small Linux has no ps.
func commandLines(t *testing.T) []string {
	t.Helper()
	if runtime.GOOS != "linux" {
		out, err := exec.Command("ps", "-A", "-ww", "-o", "command=").Output()
		require.NoError(t, err)
		return strings.Split(string(out), "\n")
	}
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	require.NoError(t, err)
	var lines []string
	for _, f := range files {
		line, err := os.ReadFile(f)
		if err != nil {
			continue // the process has ended
		}
		lines = append(lines, strings.ReplaceAll(string(line), "\x00", " "))
	}
	return lines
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
