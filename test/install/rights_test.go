//go:build linux

package install

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

// newUnprivilegedUser returns a user who may not write to the directory to install to.
func newUnprivilegedUser(t *testing.T, m *mirror) *user {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("run this as root")
	}
	p := newUser(t, m, "curl", "sha256sum")
	p.uid = 65534
	// Other users cannot open the directories of a test by default.
	for _, dir := range []string{p.path, filepath.Dir(p.dir)} {
		require.NoError(t, os.Chmod(filepath.Dir(dir), 0o755))
	}
	require.NoError(t, os.Mkdir(p.dir, 0o755))
	return p
}

func TestNoPermission(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUnprivilegedUser(t, m)
	out := p.installFails(t)
	assert.Contains(t, out, "ERROR: no permission to write to "+p.dir+"\n")
	assert.Contains(t, out, "set DAPR_INSTALL_DIR to your own directory, such as $HOME/.local/bin, or run this script as root\n")
	assert.Empty(t, m.requests(), "the check comes before the download")
}

func TestNoSudoForOwnDirectory(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUnprivilegedUser(t, m)
	require.NoError(t, os.Chown(p.dir, p.uid, p.uid))
	p.addProgram(t, "sudo", "echo sudo was called; exit 1")
	p.dir = filepath.Join(p.dir, "a", "b")
	_, err := p.install(t)
	require.NoError(t, err)
	assert.Equal(t, []string{"dapr"}, list(t, p.dir))

	// Root does not need sudo, either.
	p.uid = 0
	p.dir = filepath.Join(t.TempDir(), "bin")
	_, err = p.install(t)
	require.NoError(t, err)
	assert.Equal(t, output123, p.installed(t))
}

// All users can run what root installs, even if the umask of root is strict.
func TestUmaskOfRoot(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("run this as root")
	}
	p := newUser(t, newMirror(t), "curl", "sha256sum")
	out, err := p.command(t, "/bin/sh", "-c", "umask 077; exec /bin/sh "+script).CombinedOutput()
	require.NoError(t, err, "%s", out)
	assert.Equal(t, output123, p.installed(t))
	info, err := os.Stat(p.dir)
	require.NoError(t, err)
	assert.Equal(t, os.FileMode(0o755), info.Mode().Perm())
}

// The installer uses sudo only where necessary. The program belongs to root.
func TestSudo(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUnprivilegedUser(t, m)
	rights := withRights(t, p)
	p.installOld(t)
	p.addProgram(t, "sudo", `echo "sudo $*" >>`+rights+`/log; exec `+rights+`/setpriv --reuid 0 --regid 0 --clear-groups "$@"`)
	out, err := p.install(t)
	require.NoError(t, err)
	assert.Contains(t, out, "No permission to write to "+p.dir+": using sudo, which may ask for your password\n")
	assert.Equal(t, output123, p.installed(t))
	info, err := os.Stat(filepath.Join(p.dir, "dapr"))
	require.NoError(t, err)
	assert.Equal(t, os.FileMode(0o755), info.Mode())
	assert.Equal(t, [2]uint32{0, 0}, [2]uint32{info.Sys().(*syscall.Stat_t).Uid, info.Sys().(*syscall.Stat_t).Gid})
	log, err := os.ReadFile(filepath.Join(rights, "log"))
	require.NoError(t, err)
	assert.Regexp(t, `^sudo mktemp -d .*
sudo chown 65534 .*
sudo mkdir -p .*
sudo chown 0:0 .*/dapr
sudo mv -f .*/dapr .*/dapr
sudo rm -rf .*
$`, string(log))
}

func TestSudoFails(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p := newUnprivilegedUser(t, m)
	p.addProgram(t, "sudo", "echo 'sudo: a password is required' >&2; exit 1")
	out := p.installFails(t)
	assert.Contains(t, out, "sudo: a password is required\n")
	assert.Contains(t, out, "ERROR: could not create a temporary directory in "+p.dir+"; see the message above\n")
	assert.Empty(t, m.requests())
}

// withRights returns a directory with a program that runs other programs as root, without a
// password.
func withRights(t *testing.T, p *user) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o777))
	setpriv, err := exec.LookPath("setpriv")
	require.NoError(t, err)
	data, err := os.ReadFile(setpriv)
	require.NoError(t, err)
	copied := filepath.Join(dir, "setpriv")
	writeProgram(t, copied, data)
	require.NoError(t, os.Chmod(copied, 0o755|os.ModeSetuid))
	if p.command(t, copied, "--reuid", "0", "id").Run() != nil {
		t.Skipf("the file system of %s does not support set-user-ID", dir)
	}
	return dir
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("run this as root")
	}
	// Random data cannot be compressed.
	large := make([]byte, 1500<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	packed := archive(t, fakeDapr("1.2.4", large))
	for _, tt := range []struct {
		name      string
		mebibytes int
	}{
		{"for the archive", 1},
		{"for the program", 2},
	} {
		for _, name := range downloaders {
			t.Run(tt.name+" with "+name, func(t *testing.T) {
				m := newMirror(t)
				publish(t, m.directory, "1.2.4", map[string][]byte{archiveName: packed})
				p := newUserWith(t, m, name)
				p.dir = filepath.Join(smalldisk.New(t, tt.mebibytes), "bin")
				out := p.installFails(t)
				assert.Regexp(t, `ERROR: the disk is full: `+p.dir+` has [01] MB free, but the installation needs about 150 MB
       free some space, or set DAPR_INSTALL_DIR to a directory on another disk
$`, out)
			})
		}
	}
}
