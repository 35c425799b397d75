//go:build !windows

package install

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

func TestProgramsThatOthersCanReplaceAreNotRun(t *testing.T) {
	l := layout.Layout{Root: filepath.Join(t.TempDir(), layout.FolderName)}
	s := testSource(t, "1.0.0")
	daprd, err := FindDaprd(t.Context(), l, s)
	require.NoError(t, err)
	for _, path := range []string{l.Root, l.Bin(), daprd} {
		require.NoError(t, os.Chmod(path, 0o775))
		_, err = FindDaprd(t.Context(), l, s)
		require.ErrorContains(t, err, "other users can write to "+path)
		require.ErrorContains(t, err, `run "chmod go-w `+path)
		require.NoError(t, os.Chmod(path, 0o755))
	}
	_, err = FindDaprd(t.Context(), l, s)
	require.NoError(t, err)

	program, err := os.ReadFile(daprd)
	require.NoError(t, err)
	for _, path := range []string{l.Root, l.Bin()} { // as the umask 0002 makes them
		require.NoError(t, os.Chmod(path, 0o775))
	}
	require.NoError(t, os.WriteFile(daprd, bytes.Repeat([]byte("x"), len(program)), 0o755))
	_, err = Init(t.Context(), l, s, InitOptions{})
	require.NoError(t, err)
	require.NoError(t, l.CheckOwner())
	again, err := os.ReadFile(daprd)
	require.NoError(t, err)
	require.Equal(t, program, again, "another user may have changed it")

	if os.Geteuid() != 0 {
		return // only root can give files to others
	}
	require.NoError(t, os.Chown(l.Root, 12345, -1))
	_, err = FindDaprd(t.Context(), l, s)
	require.ErrorContains(t, err, l.Root+" belongs to another user (12345)")
	require.Equal(t, "n/a", RuntimeVersion(t.Context(), l, nil))
}

func TestARuntimeDirectoryThatTheUserCannotWriteTo(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("there is no directory that root cannot write to")
	}
	_, err := Init(t.Context(), layout.Layout{Root: "/sys/" + layout.FolderName}, testSource(t, "1.0.0"), InitOptions{})
	require.ErrorContains(t, err, "you cannot write to the runtime directory: choose another with --runtime-path DIR or the environment variable DAPR_RUNTIME_PATH: ")
}
