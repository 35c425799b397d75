//go:build linux

// Package install tests the installers with releases from a local web server.
package install

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	script     = "../../install/install.sh"
	powershell = "../../install/install.ps1"
)

// archiveName is the name of the release archive for this machine.
var archiveName = "dapr_linux_" + runtime.GOARCH + ".tar.gz"

// archive returns a release archive with the program.
func archive(t *testing.T, program []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	zipped := gzip.NewWriter(&b)
	w := tar.NewWriter(zipped)
	for _, f := range []struct {
		name string
		mode int64
		data []byte
	}{
		{"LICENSE", 0o644, []byte("a licence\n")},
		{"completions/dapr.bash", 0o644, []byte("complete\n")},
		// The installer must ignore this mode and owner.
		{"dapr", 0o700, program},
		{"man/dapr.1", 0o644, []byte(".TH\n")},
	} {
		require.NoError(t, w.WriteHeader(&tar.Header{Name: f.name, Mode: f.mode, Uid: 4711, Gid: 4711, Size: int64(len(f.data))}))
		_, err := w.Write(f.data)
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	require.NoError(t, zipped.Close())
	return b.Bytes()
}

// fakeDapr returns a program that prints its version like dapr.
func fakeDapr(version string, padding []byte) []byte {
	return append([]byte("#!/bin/sh\nprintf 'CLI version: "+version+" \\nRuntime version: n/a\\n'\nexit\n"), padding...)
}

// publish writes the files of a release, which also becomes the latest release.
func publish(t *testing.T, directory, version string, files map[string][]byte) {
	t.Helper()
	dir := filepath.Join(directory, "download", "v"+version)
	require.NoError(t, os.MkdirAll(dir, 0o755))
	var sums strings.Builder
	for name, data := range files {
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(data), name)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o644))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "checksums.txt"), []byte(sums.String()), 0o644))
	installer, err := os.ReadFile(script)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "install.sh"), installer, 0o644))
	require.NoError(t, os.MkdirAll(filepath.Join(directory, "latest"), 0o755))
	latest := filepath.Join(directory, "latest", "download")
	_ = os.Remove(latest)
	require.NoError(t, os.Symlink(filepath.Join("..", "download", "v"+version), latest))
}

// mirror is a web server with releases.
type mirror struct {
	directory string
	url       string

	mu       sync.Mutex
	paths    []string
	override map[string]http.HandlerFunc
}

// newMirror serves the releases 1.2.2 and 1.2.3.
func newMirror(t *testing.T) *mirror {
	t.Helper()
	m := &mirror{directory: t.TempDir(), override: make(map[string]http.HandlerFunc)}
	for _, version := range []string{"1.2.2", "1.2.3"} {
		publish(t, m.directory, version, map[string][]byte{archiveName: archive(t, fakeDapr(version, nil))})
	}
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	m.url = server.URL
	return m
}

func (m *mirror) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	m.paths = append(m.paths, r.URL.Path)
	handler := m.override[filepath.Base(r.URL.Path)]
	m.mu.Unlock()
	if handler == nil {
		handler = http.FileServer(http.Dir(m.directory)).ServeHTTP
	}
	handler(w, r)
}

// handle serves the files of that name with a handler of the test.
func (m *mirror) handle(name string, handler http.HandlerFunc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.override[name] = handler
}

// requests returns the paths of all requests.
func (m *mirror) requests() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.paths)
}

// user runs the installer.
type user struct {
	script string
	shell  []string
	path   string // the directory with the programs in PATH
	dir    string // the directory to install to
	env    []string
	uid    int
}

// basics are the programs that the script always needs.
var basics = []string{"uname", "mktemp", "tar", "gzip", "cut", "sed", "rm", "mv", "mkdir", "chmod", "chown", "dirname", "id", "dd", "df", "awk", "cat"}

// newUser returns a user who has only the basics and the named programs.
func newUser(t *testing.T, m *mirror, programs ...string) *user {
	t.Helper()
	p := &user{script: script, shell: []string{"/bin/sh"}, path: t.TempDir(), dir: filepath.Join(t.TempDir(), "bin")}
	for _, program := range slices.Concat(basics, programs) {
		found, err := exec.LookPath(program)
		require.NoError(t, err, "run make deps")
		require.NoError(t, os.Symlink(found, filepath.Join(p.path, program)))
	}
	p.env = []string{"DAPR_INSTALL_BASE_URL=" + m.url}
	return p
}

// newBusyboxUser returns a user who has only busybox.
func newBusyboxUser(t *testing.T, m *mirror) *user {
	t.Helper()
	p := newUser(t, m)
	p.path = t.TempDir()
	installBusybox(t, p.path)
	p.shell = []string{filepath.Join(p.path, "sh")}
	return p
}

// writeProgram writes an executable file. No process starts meanwhile: it would inherit the open file for a
// moment, during which nobody can execute the file.
func writeProgram(t *testing.T, file string, data []byte) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	require.NoError(t, os.WriteFile(file, data, 0o755))
}

// installBusybox writes busybox and links for all its programs into a directory.
func installBusybox(t *testing.T, dir string) {
	t.Helper()
	busybox, err := exec.LookPath("busybox")
	require.NoError(t, err, "run make deps")
	data, err := os.ReadFile(busybox)
	require.NoError(t, err)
	writeProgram(t, filepath.Join(dir, "busybox"), data)
	list, err := exec.Command(busybox, "--list").Output()
	require.NoError(t, err)
	for applet := range strings.FieldsSeq(string(list)) {
		if applet != "busybox" {
			require.NoError(t, os.Symlink("busybox", filepath.Join(dir, applet)))
		}
	}
}

// addProgram adds a shell script to PATH, or replaces a program.
func (p *user) addProgram(t *testing.T, name, text string) {
	t.Helper()
	file := filepath.Join(p.path, name)
	_ = os.Remove(file)
	writeProgram(t, file, []byte("#!/bin/sh\n"+text+"\n"))
}

// setPlatform changes the output of uname.
func (p *user) setPlatform(t *testing.T, system, processor string) {
	t.Helper()
	p.addProgram(t, "uname", "case $1 in -s) echo '"+system+"' ;; -m) echo '"+processor+"' ;; esac")
}

// command returns a command with the permissions and the environment of the user.
func (p *user) command(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	// If SHELL is not set, bash sets it.
	cmd.Env = append([]string{"PATH=" + p.path, "SHELL=/bin/sh", "DAPR_INSTALL_DIR=" + p.dir}, p.env...)
	if p.uid != 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(p.uid), Gid: uint32(p.uid)}}
	}
	return cmd
}

// install pipes the script into a shell and returns its output.
func (p *user) install(t *testing.T, args ...string) (string, error) {
	t.Helper()
	text, err := os.ReadFile(p.script)
	require.NoError(t, err)
	cmd := p.command(t, p.shell[0], slices.Concat(p.shell[1:], []string{"-s", "--"}, args)...)
	cmd.Stdin = bytes.NewReader(text)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	return string(out), err
}

// installOld installs an older dapr.
func (p *user) installOld(t *testing.T) {
	t.Helper()
	require.NoError(t, os.MkdirAll(p.dir, 0o755))
	writeProgram(t, filepath.Join(p.dir, "dapr"), fakeDapr("1.0.0", nil))
}

// installed returns the output of the installed "dapr version", and checks that the
// installer has left no other files.
func (p *user) installed(t *testing.T) string {
	t.Helper()
	require.Equal(t, []string{"dapr"}, list(t, p.dir))
	require.Equal(t, []string{"bin"}, list(t, filepath.Dir(p.dir)))
	out, err := exec.Command(filepath.Join(p.dir, "dapr"), "version").Output()
	require.NoError(t, err)
	return string(out)
}

// list returns the names in a directory.
func list(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}
