//go:build !windows

package runner

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// spawned reads the process ids that test apps print.
func spawned(screen string) []int {
	var pids []int
	for _, m := range regexp.MustCompile(`spawned (\d+)`).FindAllStringSubmatch(screen, -1) {
		pid, _ := strconv.Atoi(m[1])
		pids = append(pids, pid)
	}
	return pids
}

func requireGone(t *testing.T, pids []int) {
	t.Helper()
	for _, pid := range pids {
		require.False(t, process.Alive(pid), "process %d is left", pid)
	}
}

// A CLI that is killed can do nothing any more; what it has started must end all
// the same.
func TestTheWatchdogEndsTheRunOfAKilledCLI(t *testing.T) {
	root := t.TempDir()
	o := testOptions(root, "app", "say", "up", "spawn", "deaf", "wait")
	self, err := os.Executable()
	require.NoError(t, err)
	screen := &iostreams.Buffer{}
	cli := exec.Command(self, append([]string{roleCLI, root, "app"}, o.Command[2:]...)...)
	cli.Stdout, cli.Stderr = screen, screen
	cli.WaitDelay = time.Second
	require.NoError(t, cli.Start())
	waitShown(t, screen, "You're up and running!")
	waitShown(t, screen, "spawned")
	running, err := apps.List(o.Layout)
	require.NoError(t, err)
	require.Len(t, running, 1)
	require.Equal(t, cli.Process.Pid, running[0].CLIPID)
	pids := append(spawned(screen.String()), running[0].AppPID, running[0].DaprdPID)
	for _, pid := range pids {
		require.True(t, process.Alive(pid))
	}

	require.NoError(t, cli.Process.Kill())
	require.Error(t, cli.Wait())
	require.Eventually(t, func() bool {
		for _, pid := range pids {
			if process.Alive(pid) {
				return false
			}
		}
		return true
	}, patience, 10*time.Millisecond)
	// Without anybody having listed, which would clean up too.
	require.Eventually(t, func() bool {
		left, err := os.ReadDir(o.Layout.Instances())
		return err == nil && len(left) == 0
	}, patience, 10*time.Millisecond)
}

func TestTheAppOfAKilledCLICanStillPrint(t *testing.T) {
	root := t.TempDir()
	finished := filepath.Join(t.TempDir(), "finished")
	o := testOptions(root, "app")
	screen := &iostreams.Buffer{}
	cli := exec.Command(o.Daprd, roleCLI, root, "app", "farewell", finished)
	cli.Stdout, cli.Stderr = screen, screen
	require.NoError(t, cli.Start())
	waitShown(t, screen, running)
	waitShown(t, screen, "== APP == working")

	require.NoError(t, cli.Process.Kill())
	require.Error(t, cli.Wait())
	require.Eventually(t, func() bool {
		left, err := os.ReadDir(o.Layout.Instances())
		return err == nil && len(left) == 0
	}, patience, 10*time.Millisecond)
	require.FileExists(t, finished)
}

func TestStopWaitsUntilAllIsGone(t *testing.T) {
	root := t.TempDir()
	o := testOptions(root, "app", "say", "up", "wait")
	self, err := os.Executable()
	require.NoError(t, err)
	screen := &iostreams.Buffer{}
	cli := exec.Command(self, append([]string{roleCLI, root, "app"}, o.Command[2:]...)...)
	cli.Stdout, cli.Stderr = screen, screen
	require.NoError(t, cli.Start())
	waitShown(t, screen, "You're up and running!")
	running, err := apps.List(o.Layout)
	require.NoError(t, err)
	require.Len(t, running, 1)

	require.EqualError(t, apps.Stop(t.Context(), o.Layout, sidecarapi.Namespace{}, "ap"), "app ID ap not found; did you mean app?")
	require.NoError(t, apps.Stop(t.Context(), o.Layout, sidecarapi.Namespace{}, "app"))
	requireGone(t, []int{running[0].AppPID, running[0].DaprdPID, running[0].CLIPID})
	requireNothingLeft(t, o.Layout)
	require.NoError(t, cli.Wait())
}
