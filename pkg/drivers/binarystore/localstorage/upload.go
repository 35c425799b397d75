package localstorage

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// A running upload writes ID.part and holds ID.lock, which the system releases if its process is killed.
const partSuffix, lockSuffix = ".part", ".lock"

// bufferSize is the most that is written at once, in bytes.
const bufferSize = 256 << 10

// upload writes the content to the disk under a temporary name, and then gives it its own.
func (s *store) upload(ctx context.Context, name string, content io.Reader, overwrite bool) error {
	path := s.path(name)
	if err := s.mayWrite(name, overwrite); err != nil {
		return err
	}
	if err := atomicfile.MakeDirectory(s.uploads, 0o700); err != nil {
		return err
	}
	id := filepath.Join(s.uploads, rand.Text())
	release, err := filelock.AcquireContext(ctx, id+lockSuffix)
	if err != nil {
		return err
	}
	defer func() {
		// The next sidecar that opens the store removes what remains.
		_ = atomicfile.Remove(id + partSuffix)
		_ = release()
	}()
	if err := write(id+partSuffix, header(name), content); err != nil {
		return err
	}
	if err := atomicfile.MakeDirectory(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := s.commit(ctx, id+partSuffix, name, overwrite); err != nil {
		return err
	}
	if err := atomicfile.SyncDirectory(filepath.Dir(path)); err != nil {
		return err
	}
	if err := s.plain.remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot remove the plain file that an upload has replaced", "name", name, "error", err)
	}
	return nil
}

func (s *store) mayWrite(name string, overwrite bool) error {
	if overwrite {
		return nil
	}
	if s.plain.has(name) {
		return binarystore.ErrExists
	}
	_, err := os.Lstat(s.path(name))
	switch {
	case err == nil:
		return binarystore.ErrExists
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

func write(path, header string, content io.Reader) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	// The buffer joins small pieces, and hides the file's ReadFrom, which would write 32 KiB at a time.
	out := bufio.NewWriterSize(struct{ io.Writer }{f}, bufferSize)
	_, err = out.ReadFrom(io.MultiReader(strings.NewReader(header), content))
	if err == nil {
		err = out.Flush()
	}
	if err == nil {
		// The time is the file's version, and the kernel's own advances only every few milliseconds. That one remains if
		// the file system refuses the change.
		_ = os.Chtimes(path, time.Time{}, time.Now())
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// commit renames under a lock of the name, so that only one of several sidecars can create the file. A hard link would
// need no lock, but not every file system has them.
func (s *store) commit(ctx context.Context, from, name string, overwrite bool) error {
	path := s.path(name)
	release, err := filelock.AcquireContext(ctx, filepath.Join(s.uploads, filepath.Base(path)+lockSuffix))
	if err != nil {
		return err
	}
	defer func() { _ = release() }() // a lock file that remains blocks nobody
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := s.mayWrite(name, overwrite); err != nil {
		return err
	}
	return atomicfile.Rename(from, path)
}

// removeAbandoned removes what killed processes have left of their uploads.
func (s *store) removeAbandoned() error {
	entries, err := os.ReadDir(s.uploads)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		path := filepath.Join(s.uploads, entry.Name())
		switch filepath.Ext(path) {
		case partSuffix:
			err = errors.Join(err, removeUnlessRunning(path))
		case lockSuffix:
			if release, ok := filelock.TryAcquire(path); ok {
				err = errors.Join(err, release())
			}
		}
	}
	return err
}

func removeUnlessRunning(part string) error {
	running, err := filelock.Held(strings.TrimSuffix(part, partSuffix) + lockSuffix)
	if running || err != nil {
		return err
	}
	if err := os.Remove(part); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
