package fileguard

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// Target is a file or a directory to watch. The store must keep a file open, because the system gives the identity of a
// closed one to the next new file. The guard never opens a file: closing it would release SQLite's locks.
type Target struct {
	Path string
	// Segments, if set, is the extension of the files of a log in the directory Path. The guard watches the last of
	// them. Their names are numbers, and the store must create a later one before it deletes or rewrites the last.
	Segments string
	// AppendOnly says that the file, or the last segment, never shrinks. That reveals an older copy written onto it.
	AppendOnly bool
	// Rewritten says that the store itself replaces the file, with an atomic rename. It only has to exist.
	Rewritten bool
}

// file is the state of a Target.
type file struct {
	Target
	// current is Path or its last segment, and info is its last state. Both are empty in a log without segments.
	current string
	info    fs.FileInfo
	// listed is the modification time of the directory when its segments were listed.
	listed time.Time
	// held keeps the identity of a directory from being reused.
	held *os.File
}

func find(t Target) (f file, err error) {
	f.Target = t
	info, err := identify(t.Path)
	switch {
	case err != nil:
		return f, err
	case t.Segments != "":
		f.listed = info.ModTime()
		f.advance()
		return f, nil
	}
	f.current, f.info = t.Path, info
	if info.IsDir() && runtime.GOOS != "windows" { // Windows does not reuse identities, and could not delete an open directory
		f.held, err = os.Open(t.Path)
	}
	return f, err
}

// identify is os.Stat for a later comparison. Windows reads the identity of a file only in its first comparison.
func identify(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	if err == nil && !os.SameFile(info, info) {
		err = &fs.PathError{Op: "identify", Path: path, Err: errors.ErrUnsupported}
	}
	return info, err
}

func (f *file) inPlace() bool {
	if f.Segments == "" {
		return f.unchanged()
	}
	directory, err := os.Stat(f.Path)
	if err != nil {
		return !isMissing(err)
	}
	if !directory.ModTime().Equal(f.listed) {
		f.listed = directory.ModTime()
		f.advance()
	}
	// The clock of the file system is coarse, so a new segment may have left the directory's time as it was.
	return f.current == "" || f.unchanged() || f.advance()
}

// unchanged reports whether the path current leads to the same file as before.
func (f *file) unchanged() bool {
	now, err := identify(f.current)
	switch {
	case err != nil:
		return !isMissing(err)
	case f.Rewritten:
		return true
	case !os.SameFile(f.info, now), f.AppendOnly && now.Size() < f.info.Size():
		return false
	}
	f.info = now
	return true
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// advance moves on to the last segment, and reports whether that is a later one.
func (f *file) advance() bool {
	entries, err := os.ReadDir(f.Path)
	if err != nil {
		return !isMissing(err) // the next check tries again
	}
	last := f.current
	for _, e := range entries {
		path := filepath.Join(f.Path, e.Name())
		isLater := cmp.Or(cmp.Compare(len(path), len(last)), cmp.Compare(path, last)) > 0
		if isLater && strings.HasSuffix(path, f.Segments) {
			last = path
		}
	}
	if last == f.current {
		return false
	}
	if info, err := identify(last); err == nil { // otherwise the store has moved on again
		f.current, f.info = last, info
	}
	return true
}

func (f *file) close() {
	if f.held != nil {
		f.held.Close()
	}
}
