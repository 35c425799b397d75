package fileguard_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/fileguard"
	"github.com/hyperdapr/dapr/pkg/system/guardtest"
)

func create(t *testing.T, path string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte("data"), 0o600))
	return path
}

func watch(t *testing.T, targets ...fileguard.Target) *fileguard.Guard {
	t.Helper()
	g, err := fileguard.New("restart it", targets...)
	require.NoError(t, err)
	t.Cleanup(g.Close)
	return g
}

func TestALossLasts(t *testing.T) {
	path, other := create(t, filepath.Join(t.TempDir(), "data")), create(t, filepath.Join(t.TempDir(), "other"))
	g := watch(t, fileguard.Target{Path: other}, fileguard.Target{Path: path})
	require.NoError(t, g.Check())
	require.NoError(t, os.Rename(path, path+".old"))
	require.EqualError(t, g.Check(), path+" was deleted or replaced while it was in use: restart it")
	require.False(t, g.InPlace(path))
	require.True(t, g.InPlace(other))
	require.NoError(t, os.Rename(path+".old", path))
	require.True(t, fileguard.IsLost(g.Check()))
}

func TestARewrittenFileOnlyHasToExist(t *testing.T) {
	path := create(t, filepath.Join(t.TempDir(), "data"))
	strict, lax := watch(t, fileguard.Target{Path: path}), watch(t, fileguard.Target{Path: path, Rewritten: true})
	require.NoError(t, os.Rename(create(t, path+".new"), path))
	require.Error(t, strict.Check())
	require.NoError(t, lax.Check())
	require.NoError(t, os.Remove(path))
	require.Error(t, lax.Check())
}

// Some file systems give the identity of a deleted directory to the next one.
func TestADirectoryThatIsCreatedAgain(t *testing.T) {
	guardtest.SkipOnWindows(t)
	path := t.TempDir()
	g := watch(t, fileguard.Target{Path: path})
	require.NoError(t, os.Remove(path))
	require.NoError(t, os.Mkdir(path, 0o700))
	require.Error(t, g.Check())
}

func TestSegments(t *testing.T) {
	directory := t.TempDir()
	g := watch(t, fileguard.Target{Path: directory, Segments: ".log"})
	require.NoError(t, g.Check(), "a log may have no segment yet")
	ninth := create(t, filepath.Join(directory, "9.log"))
	g = watch(t, fileguard.Target{Path: directory, Segments: ".log"})

	// The store moves on within one tick of the file system's clock.
	before, err := os.Stat(directory)
	require.NoError(t, err)
	tenth := create(t, filepath.Join(directory, "10.log"))
	create(t, filepath.Join(directory, "index.tmp"))
	require.NoError(t, os.Remove(ninth))
	require.NoError(t, os.Chtimes(directory, before.ModTime(), before.ModTime()))
	require.NoError(t, g.Check())

	eleventh := create(t, filepath.Join(directory, "11.log"))
	require.NoError(t, os.Chtimes(directory, before.ModTime(), before.ModTime().AddDate(0, 0, 1)))
	require.NoError(t, g.Check())
	require.NoError(t, os.Remove(eleventh))
	require.FileExists(t, tenth)
	require.ErrorContains(t, g.Check(), directory)
}

func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := create(t, filepath.Join(t.TempDir(), "data"))
		g := watch(t, fileguard.Target{Path: path})
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, g.Wait(ended))

		result := make(chan error)
		go func() { result <- g.Wait(t.Context()) }()
		synctest.Wait()
		require.NoError(t, os.Remove(path))
		require.True(t, fileguard.IsLost(<-result), "it needs no call of Check")
	})
}
