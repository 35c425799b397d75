//go:build linux && release

package install

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// machine is a container with nothing but busybox. Its only network is loopback.
type machine struct {
	root string
	// init is the process ID of its first process on the host.
	init int
	// uid and env are the user and the environment of its programs.
	uid int
	env []string
}

// user returns the same machine for another user.
func (m *machine) user(uid int, env ...string) *machine {
	return &machine{root: m.root, init: m.init, uid: uid, env: env}
}

// boot is the first process of the machine. It creates devices and serves the releases
// in /srv.
const boot = `
mount -t proc proc /proc &&
mount -t tmpfs -o mode=755 dev /dev &&
mknod -m 666 /dev/null c 1 3 &&
mknod -m 666 /dev/urandom c 1 9 &&
ip link set lo up || exit
httpd -f -p 127.0.0.1:80 -h /srv &
until wget -q http://127.0.0.1/latest/download/checksums.txt -O /dev/null 2>/dev/null; do sleep 1; done
echo booted
wait
`

// newMachine starts a machine that serves the release under test.
func newMachine(t *testing.T) *machine {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("a machine needs namespaces: run this as root")
	}
	m := &machine{root: t.TempDir(), env: []string{"PATH=/bin:/usr/local/bin", "HOME=/root"}}
	for _, dir := range []string{"bin", "dev", "proc", "root", "srv", "tmp", "usr/local/bin"} {
		require.NoError(t, os.MkdirAll(filepath.Join(m.root, dir), 0o755))
	}
	require.NoError(t, os.Chmod(filepath.Join(m.root, "tmp"), 0o777|os.ModeSticky))
	installBusybox(t, filepath.Join(m.root, "bin"))
	release(t, filepath.Join(m.root, "srv"))
	build := exec.Command("go", "build", "-o", filepath.Join(m.root, "bin", "testapp"), "../e2e/testapp")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)

	read, write, err := os.Pipe()
	require.NoError(t, err)
	defer read.Close()
	cmd := exec.Command("/bin/sh", "-c", boot)
	cmd.Env = m.env
	cmd.Stdout, cmd.Stderr = write, write
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot:       m.root,
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS,
		Unshareflags: syscall.CLONE_NEWNS,
		Pdeathsig:    syscall.SIGKILL,
	}
	cmd.Dir = "/"
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // this ends all processes of the machine
		_ = cmd.Wait()
	})
	require.NoError(t, write.Close())
	require.NoError(t, read.SetReadDeadline(time.Now().Add(timeout)))
	var printed bytes.Buffer
	for !strings.HasSuffix(printed.String(), "booted\n") {
		chunk := make([]byte, 100)
		n, err := read.Read(chunk)
		printed.Write(chunk[:n])
		require.NoError(t, err, "%s", printed.String())
	}
	m.init = cmd.Process.Pid
	return m
}

// command returns a command that runs in the machine.
func (m *machine) command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "nsenter", append([]string{
		"--target", strconv.Itoa(m.init), "--net", "--mount", "--pid", "--ipc", "--uts", "--root", "--wd=/",
		"--setuid", strconv.Itoa(m.uid), "--setgid", strconv.Itoa(m.uid), "--",
	}, args...)...)
	cmd.Env = m.env
	return cmd
}

// run runs a shell command, which must succeed, and returns its output.
func (m *machine) run(t *testing.T, line string) string {
	t.Helper()
	out, err := m.command(t, "/bin/sh", "-c", line).CombinedOutput()
	t.Logf("# %s\n%s", line, out)
	require.NoError(t, err, "%s", line)
	return string(out)
}

// state is everything that a program could leave behind.
type state struct {
	Files     map[string]string
	Processes []string
	Sockets   []string
}

func (m *machine) state(t *testing.T) state {
	t.Helper()
	s := state{Files: make(map[string]string)}
	require.NoError(t, filepath.WalkDir(m.root, func(path string, d fs.DirEntry, err error) error {
		var seen string
		if err == nil {
			seen, err = describe(path, d)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // was removed in the meantime
		}
		s.Files[strings.TrimPrefix(path, m.root)] = seen
		return err
	}))
	out, err := m.command(t, "ps", "-o", "args").Output()
	require.NoError(t, err)
	for line := range strings.Lines(string(out)) {
		// Ignore the web server and ps itself.
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "httpd ") && line != "ps -o args" {
			s.Processes = append(s.Processes, line)
		}
	}
	for _, kind := range []string{"-lnt", "-lnu", "-lnw", "-anx"} {
		out, err := m.command(t, "netstat", kind).Output()
		require.NoError(t, err)
		s.Sockets = append(s.Sockets, string(out))
	}
	return s
}

// describe returns the mode and a hash of a file.
func describe(path string, d fs.DirEntry) (string, error) {
	info, err := d.Info()
	if err != nil {
		return "", err
	}
	switch mode := info.Mode().String(); {
	case d.Type() == fs.ModeSymlink:
		target, err := os.Readlink(path)
		return mode + " → " + target, err
	case d.Type().IsRegular():
		data, err := os.ReadFile(path)
		return fmt.Sprintf("%s %x", mode, sha256.Sum256(data)), err
	default:
		return mode, nil
	}
}

// waitForState waits until the machine has the state.
func (m *machine) waitForState(t *testing.T, want state) {
	t.Helper()
	var got state
	eventually.Holds(timeout, func() bool {
		got = m.state(t)
		return reflect.DeepEqual(want, got)
	})
	require.Equal(t, want, got)
}

// withProgram returns the state with one more file.
func (s state) withProgram(t *testing.T, m *machine, program string) state {
	t.Helper()
	seen := m.state(t).Files[program]
	require.True(t, strings.HasPrefix(seen, "-rwxr-xr-x "), "%q", seen)
	s.Files = maps.Clone(s.Files)
	s.Files[program] = seen
	return s
}

// session is a running "dapr run" with an app.
type session struct {
	lockedbuffer.Buffer // the output
	cmd                 *exec.Cmd
	done                chan error
}

// installCommand installs from the web server of the machine.
const installCommand = "wget -q http://127.0.0.1/latest/download/install.sh -O - | DAPR_INSTALL_BASE_URL=http://127.0.0.1 sh"

const timeout = time.Minute

// startApp runs an app with its sidecar and waits until both are ready.
func (m *machine) startApp(t *testing.T, args ...string) *session {
	t.Helper()
	s := &session{cmd: m.command(t, args...), done: make(chan error, 1)}
	s.cmd.Stdout, s.cmd.Stderr = s, s
	require.NoError(t, s.cmd.Start())
	go func() { s.done <- s.cmd.Wait() }()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%v printed:\n%s", args, s)
		}
	})
	s.waitFor(t, "You're up and running!")
	return s
}

// waitFor waits until the session has printed a text.
func (s *session) waitFor(t *testing.T, text string) {
	t.Helper()
	eventually.True(t, func() bool { return strings.Contains(s.String(), text) }, "%v prints %q", s.cmd.Args, text)
}

// waitForExit waits until the session has ended successfully.
func (s *session) waitForExit(t *testing.T) {
	t.Helper()
	select {
	case err := <-s.done:
		require.NoError(t, err)
	case <-time.After(timeout):
		t.Fatalf("%v does not end", s.cmd.Args)
	}
	assert.Contains(t, s.String(), "Exited App successfully")
	assert.Contains(t, s.String(), "Exited Dapr successfully")
}

// TestFreshMachine installs Dapr, runs apps, and uninstalls it.
func TestFreshMachine(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	before := m.state(t)
	assert.Len(t, regexp.MustCompile(`(?m)^ *\w+:`).FindAllString(m.run(t, "cat /proc/net/dev"), -1), 1, "loopback only")

	out := m.run(t, installCommand)
	require.Regexp(t, `^Your system is (linux_\w+)
Downloading http://127\.0\.0\.1/latest/download/dapr_(linux_\w+)\.tar\.gz
dapr was installed into /usr/local/bin
cli version: (\S+)
runtime version: n/a
To get started, .*
$`, out)
	installed := before.withProgram(t, m, "/usr/local/bin/dapr")
	m.waitForState(t, installed)

	m.run(t, "dapr init")
	assert.Regexp(t, `^CLI version: (\S+) \nRuntime version: \S+\n$`, m.run(t, "dapr version"))

	shop := m.startApp(t, "dapr", "run", "--app-id", "shop", "--app-port", "4000", "--", "testapp", "save", "order", "42", "load", "order", "serve")
	shop.waitFor(t, `== APP == 200 "42"`)
	assert.Regexp(t, `(?m)^shop +\d+ +\d+ +4000 `, m.run(t, "dapr list"))
	assert.Contains(t, m.run(t, "dapr invoke -a shop -m echo -d hello"), "POST hello\n")

	// One app calls the other.
	till := m.startApp(t, "dapr", "run", "--app-id", "till", "--dapr-http-port", "3500", "--", "testapp",
		"post", "http://127.0.0.1:3500/v1.0/invoke/shop/method/echo", "wait")
	till.waitFor(t, "== APP == 200 POST")

	// The program is replaced while it runs.
	assert.NotContains(t, m.run(t, installCommand), "runtime version: n/a")

	m.run(t, "dapr stop shop")
	shop.waitForExit(t)

	// Stop the other app as Ctrl-C does.
	var running []struct{ CLIPID int }
	require.NoError(t, json.Unmarshal([]byte(m.run(t, "dapr list -o json")), &running))
	require.Len(t, running, 1)
	m.run(t, "kill -INT "+strconv.Itoa(running[0].CLIPID))
	till.waitForExit(t)
	assert.Equal(t, "No Dapr instances found.\n", m.run(t, "dapr list"))

	m.run(t, "dapr uninstall --all")
	m.waitForState(t, installed)
	assert.Contains(t, m.run(t, "dapr version"), "Runtime version: n/a")
}

// The user has no entry in /etc/passwd and no permissions outside the home directory.
func TestFreshMachineForAUser(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.run(t, "mkdir -p /home/ann && chown 1000:1000 /home/ann")
	ann := m.user(1000, "HOME=/home/ann", "PATH=/home/ann/bin:/bin", "DAPR_INSTALL_DIR=/home/ann/bin", "DAPR_INSTALL_BASE_URL=http://127.0.0.1")
	ann.run(t, installCommand)
	before := m.state(t)

	ann.run(t, "dapr init")
	shop := ann.startApp(t, "dapr", "run", "--app-id", "shop", "--app-port", "4000", "--", "testapp", "serve")
	assert.Contains(t, ann.run(t, "dapr invoke -a shop -m echo -d hello"), "POST hello\n")
	ann.run(t, "dapr stop shop")
	shop.waitForExit(t)
	ann.run(t, "dapr uninstall --all")
	m.waitForState(t, before)
}

func TestFreshMachineWithoutHome(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.run(t, installCommand)
	before := m.state(t)
	nobody := m.user(0, "PATH=/bin:/usr/local/bin")
	assert.Contains(t, nobody.run(t, "dapr version"), "Runtime version: n/a\n")
	out, err := nobody.command(t, "dapr", "init").CombinedOutput()
	require.Error(t, err)
	assert.Contains(t, string(out), "HOME is not set; set it, or use --runtime-path DIR\n")

	nobody.run(t, "dapr init --runtime-path /tmp")
	shop := nobody.startApp(t, "dapr", "run", "--runtime-path", "/tmp", "--app-id", "shop", "--app-port", "4000", "--", "testapp", "serve")
	assert.Contains(t, nobody.run(t, "dapr invoke --runtime-path /tmp -a shop -m echo -d hello"), "POST hello\n")
	nobody.run(t, "dapr stop --runtime-path /tmp shop")
	shop.waitForExit(t)
	nobody.run(t, "dapr uninstall --all --runtime-path /tmp")
	m.waitForState(t, before)
}
