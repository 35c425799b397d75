//go:build linux

package install

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var downloaders = []string{"curl", "wget", "busybox wget"}

// newUserWith returns a user who has one of the downloaders.
func newUserWith(t *testing.T, m *mirror, downloader string) *user {
	t.Helper()
	if downloader == "busybox wget" {
		return newBusyboxUser(t, m)
	}
	return newUser(t, m, downloader, "sha256sum")
}

// installFails runs the installer, expects an error, and checks that the older dapr is
// unchanged.
func (p *user) installFails(t *testing.T, args ...string) string {
	t.Helper()
	p.installOld(t)
	out, err := p.install(t, args...)
	var exit *exec.ExitError
	require.ErrorAs(t, err, &exit)
	assert.Equal(t, 1, exit.ExitCode())
	assert.Equal(t, "CLI version: 1.0.0 \nRuntime version: n/a\n", p.installed(t))
	assert.NotContains(t, out, "was installed into")
	return out
}

func TestWrongChecksum(t *testing.T) {
	t.Parallel()
	for _, name := range downloaders {
		t.Run(name, func(t *testing.T) {
			m := newMirror(t)
			right := fmt.Sprintf("%x", sha256.Sum256(archive(t, fakeDapr("1.2.3", nil))))
			swapped := archive(t, fakeDapr("6.6.6", nil))
			m.handle(archiveName, func(w http.ResponseWriter, _ *http.Request) { w.Write(swapped) })
			out := newUserWith(t, m, name).installFails(t)
			assert.Contains(t, out, "ERROR: wrong checksum of "+m.url+"/latest/download/"+archiveName+"; nothing was installed\n")
			assert.Contains(t, out, "       expected "+right+"\n")
			assert.Contains(t, out, "       got      "+fmt.Sprintf("%x", sha256.Sum256(swapped))+"\n")
		})
	}
}

func TestNoChecksum(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	// Some networks respond to every request with a login page.
	m.handle("checksums.txt", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>Log in</html>\n") })
	out := newUser(t, m, "curl", "sha256sum").installFails(t)
	assert.Contains(t, out, "ERROR: "+m.url+"/latest/download/checksums.txt has no checksum for "+archiveName+"\n")
	assert.NotContains(t, m.requests(), "/latest/download/"+archiveName)
}

func TestNoSuchVersion(t *testing.T) {
	t.Parallel()
	for _, name := range downloaders {
		t.Run(name, func(t *testing.T) {
			m := newMirror(t)
			out := newUserWith(t, m, name).installFails(t, "9.9.9")
			assert.Contains(t, out, "ERROR: there is no file "+m.url+"/download/v9.9.9/checksums.txt\n")
			assert.Contains(t, out, "lists all versions and platforms")
		})
	}
}

func TestNoReleases(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUser(t, m, "curl", "sha256sum")
	p.env = []string{"DAPR_INSTALL_BASE_URL=" + m.url + "/elsewhere"}
	out := p.installFails(t)
	assert.Contains(t, out, "check DAPR_INSTALL_BASE_URL: there are no releases at "+m.url+"/elsewhere\n")
}

func TestNotAVersion(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUser(t, m, "curl", "sha256sum")
	for _, version := range []string{"../../etc", "1.2.3 4", "-1", "v", "1.2.3\n"} {
		out := p.installFails(t, version)
		assert.Contains(t, out, "is not a version such as 1.2.3\n")
	}
	out := p.installFails(t, "1.2.3", "1.2.2")
	assert.Contains(t, out, "ERROR: too many arguments: 1.2.3 1.2.2\n")
	assert.Empty(t, m.requests())
}

func TestUnknownPlatform(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ system, processor, want string }{
		{"SunOS", "i86pc", "this platform is not supported: SunOS i86pc"},
		{"Linux", "riscv64", "this platform is not supported: Linux riscv64"},
		{"Linux", "armv7l", "this platform is not supported: Linux armv7l"},
	} {
		t.Run(tt.system+" "+tt.processor, func(t *testing.T) {
			m := newMirror(t)
			p := newUser(t, m, "curl", "sha256sum")
			p.setPlatform(t, tt.system, tt.processor)
			out := p.installFails(t)
			assert.Contains(t, out, tt.want+"\n")
			assert.Contains(t, out, "supported are linux_amd64 linux_arm64 darwin_amd64 darwin_arm64, and Windows with install.ps1\n")
			assert.Empty(t, m.requests())
		})
	}
}

func TestWindowsShell(t *testing.T) {
	t.Parallel()
	for _, system := range []string{"MINGW64_NT-10.0-22631", "MSYS_NT-10.0", "CYGWIN_NT-10.0"} {
		m := newMirror(t)
		p := newUser(t, m, "curl", "sha256sum")
		p.setPlatform(t, system, "x86_64")
		out := p.installFails(t)
		assert.Contains(t, out, "a shell on Windows ("+system+")")
		assert.Contains(t, out, "irm "+m.url+"/latest/download/install.ps1 | iex\n")
	}
}

func TestMissingPrograms(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		programs []string
		want     string
	}{
		{[]string{"sha256sum"}, "ERROR: neither curl nor wget is installed: install one of them\n"},
		{[]string{"curl"}, "ERROR: cannot verify a checksum: none of sha256sum, shasum and openssl is installed; install one of them\n"},
	} {
		m := newMirror(t)
		out := newUser(t, m, tt.programs...).installFails(t)
		assert.Contains(t, out, tt.want)
		assert.Empty(t, m.requests())
	}
	m := newMirror(t)
	p := newUser(t, m, "curl", "sha256sum")
	require.NoError(t, os.Remove(filepath.Join(p.path, "tar")))
	assert.Contains(t, p.installFails(t), "ERROR: tar is not installed: install it\n")
}

func TestNoNetwork(t *testing.T) {
	t.Parallel()
	address := "http://127.0.0.1:" + servers.FreePort(t)
	for _, name := range downloaders {
		t.Run(name, func(t *testing.T) {
			p := newUserWith(t, newMirror(t), name)
			p.env = []string{"DAPR_INSTALL_BASE_URL=" + address}
			out := p.installFails(t)
			assert.Regexp(t, "(?i)refused|couldn't connect|failed to connect", out, "the message of the downloader")
			assert.Contains(t, out, "ERROR: could not download "+address+"/latest/download/checksums.txt: "+strings.TrimPrefix(name, "busybox ")+" failed with exit code ")
			assert.Contains(t, out, "set https_proxy for a proxy")
		})
	}
}

func TestInterruptedDownload(t *testing.T) {
	t.Parallel()
	for _, name := range downloaders {
		t.Run(name, func(t *testing.T) {
			m := newMirror(t)
			whole := archive(t, fakeDapr("1.2.3", nil))
			m.handle(archiveName, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Length", fmt.Sprint(len(whole)))
				w.Write(whole[:len(whole)/2])
				panic(http.ErrAbortHandler)
			})
			out := newUserWith(t, m, name).installFails(t)
			assert.Contains(t, out, "ERROR: could not download "+m.url+"/latest/download/"+archiveName+": ")
		})
	}
}

var shells = []string{"bash", "dash", "busybox sh", "zsh"}

// startInstalling runs the script until it has downloaded a part of the archive. It
// returns the process, which is the leader of a process group, and its output.
func (p *user) startInstalling(t *testing.T, m *mirror, shell string) (*exec.Cmd, *bytes.Buffer) {
	t.Helper()
	arrived, done := make(chan struct{}), make(chan struct{})
	t.Cleanup(func() { close(done) })
	m.handle(archiveName, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "1000000")
		w.Write(make([]byte, 1000))
		w.(http.Flusher).Flush()
		close(arrived)
		select {
		case <-done:
		case <-r.Context().Done():
		}
	})
	cmd := p.command(t, "/bin/"+strings.Fields(shell)[0], append(strings.Fields(shell)[1:], script)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.WaitDelay = 10 * time.Second
	require.NoError(t, cmd.Start())
	select {
	case <-arrived:
	case <-time.After(30 * time.Second):
		t.Error("the script did not request the archive")
	}
	return cmd, &out
}

func TestSignalDuringDownload(t *testing.T) {
	t.Parallel()
	for _, shell := range shells {
		for signal, code := range map[syscall.Signal]int{syscall.SIGINT: 130, syscall.SIGHUP: 129, syscall.SIGQUIT: 131, syscall.SIGTERM: 143} {
			t.Run(shell+" "+signal.String(), func(t *testing.T) {
				m := newMirror(t)
				p := newUser(t, m, "curl", "sha256sum")
				p.installOld(t)
				cmd, out := p.startInstalling(t, m, shell)
				require.NoError(t, syscall.Kill(-cmd.Process.Pid, signal))
				err := cmd.Wait()
				var exit *exec.ExitError
				require.ErrorAs(t, err, &exit, "%s", out)
				assert.Equal(t, code, exit.ExitCode())
				assert.Equal(t, "CLI version: 1.0.0 \nRuntime version: n/a\n", p.installed(t))
			})
		}
	}
}

func TestClosedOutput(t *testing.T) {
	t.Parallel()
	for _, shell := range shells {
		t.Run(shell, func(t *testing.T) {
			m := newMirror(t)
			p := newUser(t, m, "curl", "sha256sum")
			p.installOld(t)
			// Close the output before the script creates its temporary directory. mktemp is a function here, because the
			// shell of busybox prefers its own mktemp to a program in PATH.
			closed := filepath.Join(t.TempDir(), "closed")
			wait := "mktemp() { until [ -e " + closed + " ]; do :; done; command mktemp \"$@\"; }; . " + script
			cmd := p.command(t, "/bin/"+strings.Fields(shell)[0], append(strings.Fields(shell)[1:], "-c", wait)...)
			out, err := cmd.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, cmd.Start())
			line, err := bufio.NewReader(out).ReadString('\n')
			require.NoError(t, err)
			assert.Contains(t, line, "Your system is")
			require.NoError(t, out.Close())
			require.NoError(t, os.WriteFile(closed, nil, 0o644))
			require.Error(t, cmd.Wait())
			assert.Equal(t, "CLI version: 1.0.0 \nRuntime version: n/a\n", p.installed(t))
		})
	}
}

// An installer removes the temporary directories of killed installers, but not of running
// ones.
func TestKilled(t *testing.T) {
	t.Parallel()
	for _, shell := range shells {
		t.Run(shell, func(t *testing.T) {
			killed := newMirror(t)
			p := newUser(t, killed, "curl", "sha256sum")
			p.installOld(t)
			cmd, _ := p.startInstalling(t, killed, shell)
			require.NoError(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL))
			require.Error(t, cmd.Wait())
			left := list(t, p.dir)
			require.Len(t, left, 2)
			assert.Regexp(t, `^\.dapr-install\.`, left[0])

			slow := newMirror(t)
			p.env = []string{"DAPR_INSTALL_BASE_URL=" + slow.url}
			running, out := p.startInstalling(t, slow, shell)
			p.env = []string{"DAPR_INSTALL_BASE_URL=" + newMirror(t).url}
			_, err := p.install(t)
			require.NoError(t, err)
			others := list(t, p.dir)
			require.Len(t, others, 2, "%s", others)
			assert.NotEqual(t, left[0], others[0])

			require.NoError(t, syscall.Kill(-running.Process.Pid, syscall.SIGINT))
			require.Error(t, running.Wait(), "%s", out)
			assert.Equal(t, output123, p.installed(t))
		})
	}
}

func TestMoveFails(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUser(t, m, "curl", "sha256sum")
	p.addProgram(t, "mv", "echo 'mv: Operation not permitted' >&2; exit 1")
	out := p.installFails(t)
	assert.Contains(t, out, "mv: Operation not permitted\nERROR: could not install dapr into "+p.dir+"; see the message above\n")
}

func TestProgramDoesNotRun(t *testing.T) {
	t.Parallel()
	for name, program := range map[string][]byte{
		"exits with an error":   []byte("#!/bin/sh\nexit 3\n"),
		"for another processor": []byte("\x7fELF\x02\x01\x01 of another machine"),
	} {
		t.Run(name, func(t *testing.T) {
			m := newMirror(t)
			publish(t, m.directory, "1.2.4", map[string][]byte{archiveName: archive(t, program)})
			out := newUser(t, m, "curl", "sha256sum").installFails(t)
			assert.Contains(t, out, "ERROR: the program does not run on this machine; nothing was installed\n")
		})
	}
}

func TestNoArchive(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	publish(t, m.directory, "1.2.4", map[string][]byte{archiveName: []byte("not an archive")})
	for _, name := range downloaders {
		t.Run(name, func(t *testing.T) {
			out := newUserWith(t, m, name).installFails(t)
			assert.Contains(t, out, "ERROR: could not unpack dapr from "+m.url+"/latest/download/"+archiveName+"; nothing was installed\n")
		})
	}
}

func TestDestinationIsADirectory(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUser(t, m, "curl", "sha256sum")
	require.NoError(t, os.MkdirAll(filepath.Join(p.dir, "dapr", "mine"), 0o755))
	out, err := p.install(t)
	require.Error(t, err)
	assert.Contains(t, out, "ERROR: "+p.dir+"/dapr is a directory: rename it, or set DAPR_INSTALL_DIR to another directory\n")
	assert.Equal(t, []string{"mine"}, list(t, filepath.Join(p.dir, "dapr")))

	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	p.dir = filepath.Join(file, "bin")
	out, err = p.install(t)
	require.Error(t, err)
	assert.Contains(t, out, "ERROR: "+file+" is not a directory: set DAPR_INSTALL_DIR to a directory\n")

	nowhere := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink("nowhere", nowhere))
	p.dir = filepath.Join(nowhere, "bin")
	asked := len(m.requests())
	out, err = p.install(t)
	require.Error(t, err)
	assert.Contains(t, out, "ERROR: "+nowhere+" is not a directory: set DAPR_INSTALL_DIR to a directory\n")
	assert.Len(t, m.requests(), asked, "the check comes before the download")
}
