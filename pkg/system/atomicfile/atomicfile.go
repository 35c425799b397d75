// Package atomicfile replaces files so that readers see either the complete old
// content or the complete new content.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
)

// WriteFile replaces the file at path. The data is safely on disk before the file is
// replaced.
func WriteFile(path string, data []byte, perm fs.FileMode) error {
	return write(path, data, perm, (*os.File).Sync)
}

// WriteTemporary is WriteFile for a file that nobody needs after the computer has crashed. It does not
// wait for the disk.
func WriteTemporary(path string, data []byte, perm fs.FileMode) error {
	return write(path, data, perm, func(*os.File) error { return nil })
}

func write(path string, data []byte, perm fs.FileMode, sync func(*os.File) error) (err error) {
	f, err := os.CreateTemp(filepath.Dir(path), temporaryPrefix(path)+"*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	if _, err = f.Write(data); err != nil {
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
	return retry(isBusy, func() error { return os.Rename(f.Name(), path) })
}

// ReadFile reads a file that WriteFile may be replacing. On Windows os.ReadFile can
// fail then.
func ReadFile(path string) (data []byte, err error) {
	err = retry(isBusy, func() error {
		data, err = os.ReadFile(path)
		return err
	})
	return data, err
}

// Remove removes a file that another process may be reading with ReadFile. On Windows
// os.Remove can fail then.
func Remove(path string) error {
	return retry(isBusy, func() error { return os.Remove(path) })
}

// retry repeats do for up to two seconds while another process has the file open.
func retry(busy func(error) bool, do func() error) error {
	const limit = 2 * time.Second
	start := time.Now()
	pauses := backoff.Doubling{First: time.Millisecond, Longest: 16 * time.Millisecond}
	for {
		err := do()
		if err == nil || !busy(err) || time.Since(start) > limit {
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
