package boltstore_test

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/boltstore"
)

func TestOnlyMacOSWritesThroughInsteadOfSyncing(t *testing.T) {
	for goos, writesThrough := range map[string]bool{"darwin": true, "linux": false, "windows": false} {
		path := filepath.Join(t.TempDir(), "jobs.db")
		store, err := boltstore.OpenOn(goos, path)
		require.NoError(t, err)
		require.Equal(t, !writesThrough, store.Syncs(), goos)
		require.Equal(t, writesThrough, openFlags(t, path)&unix.O_SYNC != 0, goos)
		require.NoError(t, store.Close())
	}
}

// openFlags returns the flags with which this process has opened a file.
func openFlags(t *testing.T, path string) int {
	t.Helper()
	want, err := os.Stat(path)
	require.NoError(t, err)
	links, err := filepath.Glob("/proc/self/fd/*")
	require.NoError(t, err)
	for _, link := range links {
		if info, err := os.Stat(link); err == nil && os.SameFile(info, want) {
			fd, err := strconv.Atoi(filepath.Base(link))
			require.NoError(t, err)
			flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
			require.NoError(t, err)
			return flags
		}
	}
	t.Fatalf("%s is not open", path)
	return 0
}
