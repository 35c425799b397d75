package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWriteFileReplaces(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	require.NoError(t, WriteFile(path, []byte("old"), 0o644))
	require.NoError(t, WriteFile(path, []byte("new"), 0o600))
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "new", string(data))
	if runtime.GOOS == "windows" {
		return // files inherit their permissions from the directory
	}
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
}

func TestConcurrentReadAndWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	old, other := strings.Repeat("a", 1000), strings.Repeat("b", 1000)
	require.NoError(t, WriteFile(path, []byte(old), 0o600))
	done := make(chan struct{})
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				case <-time.After(20 * time.Millisecond):
				}
				data, err := ReadFile(path)
				if err != nil {
					t.Error(err)
					return
				}
				if s := string(data); s != old && s != other {
					t.Errorf("mixed content: %q", s)
				}
			}
		})
	}
	for i := range 50 {
		require.NoError(t, WriteFile(path, []byte([]string{old, other}[i%2]), 0o600))
	}
	close(done)
	readers.Wait()
	require.NoError(t, Remove(path))
	require.NoFileExists(t, path)
}

func TestRetry(t *testing.T) {
	// ERROR_SHARING_VIOLATION and ERROR_ACCESS_DENIED
	busy, denied := &os.LinkError{Err: syscall.Errno(32)}, &os.PathError{Err: syscall.Errno(5)}
	broken := errors.New("broken")
	responds := func(errs ...error) (do func() error, calls *int) {
		calls = new(int)
		return func() error {
			*calls++
			return errs[min(*calls, len(errs))-1]
		}, calls
	}
	for name, tt := range map[string]struct {
		responds []error
		want     error
		calls    int
	}{
		"success":            {[]error{nil}, nil, 1},
		"success after busy": {[]error{busy, denied, nil}, nil, 3},
		"failure":            {[]error{broken}, broken, 1},
		"failure after busy": {[]error{busy, broken}, broken, 2},
	} {
		t.Run(name, func(t *testing.T) {
			do, calls := responds(tt.responds...)
			require.ErrorIs(t, retry("windows", time.Minute, do), tt.want)
			require.Equal(t, tt.calls, *calls)
		})
	}
	t.Run("the numbers mean other errors on other systems", func(t *testing.T) {
		do, _ := responds(busy, nil)
		require.ErrorIs(t, retry("darwin", time.Minute, do), busy)
	})
	t.Run("time-out", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			do, calls := responds(busy)
			require.ErrorIs(t, retry("windows", busyTime, do), busy)
			require.Greater(t, *calls, 3)
		})
	})
}

func TestRenameWaitsLongerForALargeFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "program")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.Equal(t, 2*time.Second, scanTime(path))
	require.NoError(t, os.Truncate(path, 50e6))
	require.Equal(t, 7*time.Second, scanTime(path))
}

func TestFailedWriteFileLeavesNoTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "taken")
	require.NoError(t, os.MkdirAll(filepath.Join(path, "full"), 0o755)) // a directory that rename cannot replace
	require.Error(t, WriteFile(path, []byte("x"), 0o644))
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 1)
}

func TestUnfinished(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f.json")
	left := filepath.Join(dir, ".f.json.tmp12")
	for _, file := range []string{path, left, filepath.Join(dir, ".other.tmp1")} {
		require.NoError(t, os.WriteFile(file, nil, 0o600))
	}
	found, err := Unfinished(path)
	require.NoError(t, err)
	require.Equal(t, []string{left}, found)
	require.NoError(t, RemoveUnfinished(path))
	require.NoFileExists(t, left)
	require.FileExists(t, path)
}
