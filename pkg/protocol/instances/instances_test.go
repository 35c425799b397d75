package instances

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRegistration(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "run")
	r, err := Register(dir, Instance{AppID: "a/b@c", Namespace: "ns", PID: 7, Address: "127.0.0.1:1", Started: time.Now()})
	require.NoError(t, err)

	got, err := Find(dir, "a/b@c")
	require.NoError(t, err)
	require.Len(t, got, 1)
	require.Equal(t, "127.0.0.1:1", got[0].Address)

	other, err := Find(dir, "a/b")
	require.NoError(t, err)
	require.Empty(t, other)

	info, err := os.Stat(r.path + entrySuffix)
	require.NoError(t, err)
	if runtime.GOOS != "windows" {
		require.Equal(t, os.FileMode(0o600), info.Mode(), "the entry may hold a secret")
	}

	require.NoError(t, r.SetExtended("cliPID", "12"))
	got, err = List(dir)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"cliPID": "12"}, got[0].Extended)

	require.NoError(t, r.Close())
	got, err = List(dir)
	require.NoError(t, err)
	require.Empty(t, got)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

// leave writes the files that a killed sidecar leaves behind.
func leave(t *testing.T, dir string, inst Instance) (path string) {
	t.Helper()
	path = filepath.Join(dir, fileName(inst))
	require.NoError(t, (&Registration{path: path, inst: inst}).write())
	require.NoError(t, os.WriteFile(path+lockSuffix, nil, 0o600))
	return path
}

func TestListRemovesEntriesOfKilledSidecars(t *testing.T) {
	dir := t.TempDir()
	leave(t, dir, Instance{AppID: "gone", PID: 7})
	unfinished := filepath.Join(dir, ".gone@@7.json.tmp1")
	require.NoError(t, os.WriteFile(unfinished, nil, 0o600))

	got, err := List(dir)
	require.NoError(t, err)
	require.Empty(t, got)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestConcurrentReadersRemoveEntries(t *testing.T) {
	dir := t.TempDir()
	for i := range 200 {
		leave(t, dir, Instance{AppID: "gone", PID: i})
		var readers sync.WaitGroup
		for range 4 {
			readers.Go(func() {
				_, err := List(dir)
				require.NoError(t, err)
			})
		}
		readers.Wait()
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, left)
	}
}

func TestConcurrentRegisterAndList(t *testing.T) {
	dir := t.TempDir()
	const n = 20
	stop := make(chan struct{})
	var readers, writers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					_, err := List(dir)
					require.NoError(t, err)
				}
			}
		})
	}
	regs := make([]*Registration, n)
	for i := range n {
		writers.Go(func() {
			r, err := Register(dir, Instance{AppID: fmt.Sprintf("app%d", i), PID: i})
			require.NoError(t, err)
			regs[i] = r
		})
	}
	writers.Wait()
	close(stop)
	readers.Wait()
	got, err := List(dir)
	require.NoError(t, err)
	require.Len(t, got, n)
	for _, r := range regs {
		require.NoError(t, r.Close())
	}
}

func TestListMissingDirectory(t *testing.T) {
	got, err := List(filepath.Join(t.TempDir(), "none"))
	require.NoError(t, err)
	require.Empty(t, got)
}

func TestRuntimeDir(t *testing.T) {
	// Git's shell for Windows sets both variables.
	env := map[string]string{"HOME": "unix", "USERPROFILE": "win"}
	lookup := func(name string) (string, bool) { v, ok := env[name]; return v, ok }
	require.Equal(t, filepath.Join("unix", ".dapr"), runtimeDir("linux", lookup))
	require.Equal(t, filepath.Join("unix", ".dapr"), runtimeDir("darwin", lookup))
	require.Equal(t, filepath.Join("win", ".dapr"), runtimeDir("windows", lookup))
	env["DAPR_RUNTIME_PATH"] = "given"
	require.Equal(t, filepath.Join("given", ".dapr"), runtimeDir("windows", lookup))
	clear(env)
	require.Empty(t, runtimeDir("windows", lookup))
	account, err := user.Current()
	require.NoError(t, err)
	require.Equal(t, filepath.Join(account.HomeDir, ".dapr"), RuntimeDir(lookup))
}

func TestInspectKeepsEntries(t *testing.T) {
	dir := t.TempDir()
	alive, err := Register(dir, Instance{AppID: "alive", PID: 1})
	require.NoError(t, err)
	defer alive.Close()
	dead := leave(t, dir, Instance{AppID: "dead", PID: 2, SocketDir: "/sockets"})
	broken, err := Register(dir, Instance{AppID: "broken", PID: 3})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(broken.path+entrySuffix, []byte("{"), 0o600))
	defer broken.Close()

	for range 2 {
		entries, err := Inspect(dir)
		require.NoError(t, err)
		require.Len(t, entries, 3)
		require.True(t, entries[0].Alive)
		require.Equal(t, "alive", entries[0].Instance.AppID)
		require.True(t, entries[1].Alive)
		require.ErrorContains(t, entries[1].Err, "registry entry "+broken.path+entrySuffix)
		require.False(t, entries[2].Alive)
		require.Equal(t, "/sockets", entries[2].Instance.SocketDir)
		require.Equal(t, dead, entries[2].Path)
	}

	none, err := Inspect(filepath.Join(dir, "none"))
	require.NoError(t, err)
	require.Empty(t, none)
}
