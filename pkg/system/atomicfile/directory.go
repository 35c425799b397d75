package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// MakeDirectory is os.MkdirAll for directories that survive a power failure.
func MakeDirectory(path string, perm fs.FileMode) error {
	parent := filepath.Dir(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || parent == path {
		return os.MkdirAll(path, perm) // there is nothing to create, but a file of that name is an error
	}
	if err := MakeDirectory(parent, perm); err != nil {
		return err
	}
	if err := os.MkdirAll(path, perm); err != nil {
		return err
	}
	return SyncDirectory(parent)
}

// SyncDirectory writes the entries of a directory to the disk, so that a file that was created, renamed or removed in it
// stays so after a power failure. It does nothing where that is impossible: on Windows, on some network file systems, and
// in a directory that the user may write but not read.
func SyncDirectory(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	directory, err := os.Open(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	defer directory.Close()
	if err := directory.Sync(); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}
