package recipes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/dockerengine"
	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const (
	root = "../.."
	// scratchVariable has a directory that all users can enter. Only the isolated process has it.
	scratchVariable = "RECIPES_SCRATCH"
	systemPath      = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// TestMain runs the tests in namespaces that no link leads out of. Their processes and mounts end with them.
func TestMain(m *testing.M) {
	if os.Geteuid() != 0 || os.Getenv(scratchVariable) != "" {
		os.Exit(m.Run())
	}
	if err := runIsolated(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runIsolated() error {
	if err := dockerengine.EnableCgroups(root); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "recipes")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	const setup = `chmod 755 "$` + scratchVariable + `"
		ip link set lo up
		ip link add br0 address 02:42:00:00:00:01 type bridge mcast_snooping 0
		ip address add 10.9.0.1/24 dev br0
		ip link set br0 up
		exec "$@"`
	cmd := exec.Command("unshare", append([]string{"--net", "--ipc", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", setup, "sh"}, os.Args...)...)
	cmd.Env = append(os.Environ(), scratchVariable+"="+dir, "PATH="+os.Getenv("PATH")+":"+systemPath)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // the signal comes when the thread ends
	return cmd.Run()
}

var build = sync.OnceValues(func() (string, error) {
	return programs.BuildPlain(root, "./cmd/dapr", "./cmd/daprd", "./cmd/daprd-all", "./cmd/controlplane")
})

// prepare skips a test that cannot run, and returns the directory of the programs.
func prepare(t *testing.T) string {
	t.Helper()
	tier.Second(t, "builds the image, and kills many processes")
	if os.Getenv(scratchVariable) == "" || os.Getpid() != 1 {
		t.Skip("only root can create the namespaces")
	}
	bin, err := build()
	require.NoError(t, err)
	return bin
}

// newDir returns a directory that all users can read, unlike that of t.TempDir.
func newDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp(os.Getenv(scratchVariable), "") //nolint:usetesting // see above
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o755))
	return dir
}

func inRepository(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(root, path))
	require.NoError(t, err)
	return path
}

// sh runs a script that must succeed, and returns its output.
func sh(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s\nif a program is missing, run .ci/deps recipes", script, out)
	return string(out)
}

// copySample returns a copy of samples/checkout after "npm install".
func copySample(t *testing.T) string {
	t.Helper()
	dir := newDir(t)
	require.NoError(t, os.CopyFS(dir, os.DirFS(root+"/samples/checkout")))
	sh(t, dir, `rm -rf node_modules shop/shop.db*; cp -r "$1/." node_modules`, inRepository(t, "test/docs/node_modules"))
	return dir
}

// commandsOf returns the first shell block after a heading of the page.
func commandsOf(t *testing.T, heading string) string {
	t.Helper()
	page, err := os.ReadFile(root + "/docs/guide/servers.md")
	require.NoError(t, err)
	text := string(page)
	for _, before := range []string{"# " + heading + "\n", "```sh", "\n"} {
		_, text, _ = strings.Cut(text, before)
	}
	text, _, found := strings.Cut(text, "```")
	require.True(t, found, "the section %q has no commands", heading)
	return text
}
