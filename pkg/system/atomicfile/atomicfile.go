// Package atomicfile replaces files so that readers see either the complete old content or the complete new content.
// WriteNew creates a file, and never replaces one.
package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// WriteFile replaces the file at path. When it returns, the new file survives a power
// failure. If perm allows only the owner, the file is private on Windows too.
func WriteFile(path string, data []byte, perm fs.FileMode) error {
	return WriteStream(path, bytesOf(data), perm)
}

// WriteStream is WriteFile for the content that fill writes. If fill fails, the file stays as it is.
func WriteStream(path string, fill func(io.Writer) error, perm fs.FileMode) error {
	if err := write(path, fill, perm, (*os.File).Sync); err != nil {
		return err
	}
	return SyncDirectory(filepath.Dir(path))
}

// WriteTemporary is WriteFile for a file that nobody needs after the computer has crashed. It does not
// wait for the disk.
func WriteTemporary(path string, data []byte, perm fs.FileMode) error {
	return write(path, bytesOf(data), perm, func(*os.File) error { return nil })
}

func bytesOf(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

func write(path string, fill func(io.Writer) error, perm fs.FileMode, sync func(*os.File) error) (err error) {
	f, err := createTemporary(filepath.Dir(path), temporaryPrefix(path), perm)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	if err = fill(f); err != nil {
		return errors.Join(err, f.Close())
	}
	if err = f.Chmod(perm); err != nil {
		return errors.Join(err, f.Close())
	}
	if err = sync(f); err != nil {
		return errors.Join(err, f.Close())
	}
	if err = f.Close(); err != nil {
		return err
	}
	return Rename(f.Name(), path)
}

// Rename is os.Rename for a file that was written or run a moment ago. On Windows os.Rename can fail then,
// because a virus scanner or an indexer has the file open.
func Rename(from, to string) error {
	return retry(runtime.GOOS, scanTime(from), func() error { return os.Rename(from, to) }) //nolint:forbidigo // the one place
}

// scanTime returns how long a scanner may keep a file open: busyTime, and a second for each 10 MB.
func scanTime(path string) time.Duration {
	info, err := os.Stat(path)
	if err != nil {
		return busyTime
	}
	return busyTime + time.Duration(info.Size()/10e6)*time.Second
}

// ReadFile reads a file that WriteFile may be replacing. On Windows os.ReadFile can
// fail then.
func ReadFile(path string) (data []byte, err error) {
	err = retry(runtime.GOOS, busyTime, func() error {
		data, err = os.ReadFile(path)
		return err
	})
	return data, err
}

// Remove removes a file that another process may be reading with ReadFile. On Windows
// os.Remove can fail then.
func Remove(path string) error {
	return retry(runtime.GOOS, busyTime, func() error { return os.Remove(path) })
}

// busyTime is how long an operation waits for another process to close a small file.
const busyTime = 2 * time.Second

// isBusy reports whether an operation failed because another process has the file open. Windows also denies
// access to a file that is being deleted. Other systems can replace and remove open files.
func isBusy(goos string, err error) bool {
	const accessDenied, sharingViolation = syscall.Errno(5), syscall.Errno(32)
	return goos == "windows" && (errors.Is(err, accessDenied) || errors.Is(err, sharingViolation))
}

// retry repeats do until the limit while another process has the file open.
func retry(goos string, limit time.Duration, do func() error) error {
	start := time.Now()
	pauses := backoff.Doubling{First: time.Millisecond, Longest: 16 * time.Millisecond}
	for {
		err := do()
		if !isBusy(goos, err) || time.Since(start) > limit {
			return err
		}
		time.Sleep(pauses.Next())
	}
}

// RemoveUnfinished removes the temporary files of processes that were killed while
// they wrote the file at path. Do not call it while another process may be writing.
func RemoveUnfinished(path string) error {
	files, err := Unfinished(path)
	if err != nil {
		return err
	}
	var errs []error
	for _, file := range files {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Unfinished returns the temporary files of WriteFile for path. Their processes may
// be running or killed.
func Unfinished(path string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	var files []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), temporaryPrefix(path)) {
			files = append(files, filepath.Join(filepath.Dir(path), e.Name()))
		}
	}
	return files, nil
}

func temporaryPrefix(path string) string { return "." + filepath.Base(path) + ".tmp" }
