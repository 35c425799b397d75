//go:build linux

// Package dashboard tests "dapr dashboard" in Chromium, against samples/checkout. The tests themselves are the
// files in stories/, which browser.js runs.
package dashboard

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const root = "../.."

// TestStories passes STORIES and SHOTS on to browser.js.
func TestStories(t *testing.T) {
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err, "run make deps")
	require.DirExists(t, "node_modules/playwright-core", "run make deps")
	bin, err := programs.BuildPlain(root, "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane")
	require.NoError(t, err)

	home := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(home, "checkout"), os.DirFS(root+"/samples/checkout")))
	require.NoError(t, os.CopyFS(filepath.Join(home, "testdata"), os.DirFS("testdata")))
	sdk, err := filepath.Abs(root + "/test/docs/node_modules")
	require.NoError(t, err)
	require.NoError(t, os.Symlink(sdk, filepath.Join(home, "node_modules")))
	python, err := filepath.Abs(root + "/.cache/python/1.19/bin/python")
	require.NoError(t, err)
	require.FileExists(t, python, "run make deps")
	for _, dir := range []string{".", "stories"} { // so that the go command notices changes of the scripts
		_, err := os.ReadDir(dir)
		require.NoError(t, err)
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "DAPR_") })
	env = append(env, "DAPR_RUNTIME_PATH="+home, "CHROMIUM="+chromium, "TRACES_PORT="+servers.FreePort(t), "PATH="+bin+":"+os.Getenv("PATH"))
	env = append(env, "PYTHON_WITH_SDK="+python)
	env = append(env, programs.Settings()...) // the sample in Go finds its packages compiled

	node := exec.CommandContext(t.Context(), "node", "browser.js")
	node.Env, node.Stdout, node.Stderr, node.WaitDelay = env, t.Output(), t.Output(), time.Minute
	node.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	require.NoError(t, node.Run())
}
