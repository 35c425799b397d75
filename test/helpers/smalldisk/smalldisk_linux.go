package smalldisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// New returns a directory on a disk of its own. It skips the test if this user cannot mount one.
func New(tb testing.TB, mebibytes int) string {
	tb.Helper()
	dir := tb.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", mebibytes)); err != nil {
		tb.Skipf("cannot mount a disk: %v", err)
	}
	tb.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			tb.Error(err)
		}
	})
	return dir
}

// Fill fills a disk from New to its last byte with another file, or with more of that file.
func Fill(tb testing.TB, dir string) (makeRoom func()) {
	tb.Helper()
	other, err := os.OpenFile(filepath.Join(dir, "other"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		tb.Fatal(err)
	}
	defer other.Close()
	for zeros := make([]byte, 1<<20); err == nil; {
		_, err = other.Write(zeros)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		tb.Fatal(err)
	}
	return func() {
		tb.Helper()
		if err := os.Remove(other.Name()); err != nil {
			tb.Fatal(err)
		}
	}
}
