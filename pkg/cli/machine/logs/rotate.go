package logs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

const (
	// logLimit is the size in bytes at which a log is rotated.
	logLimit = 10 << 20
	// olderSuffix ends the name of the file with the lines before the last rotation.
	olderSuffix = ".1"
)

// File is a log that is rotated: when it has reached its limit, it replaces the older file, and a
// new one begins. Each Write goes into one file. It is safe for concurrent use.
type File struct {
	path  string
	limit int64
	// timed keeps the marks of times.go.
	timed bool

	mu sync.Mutex
	// file is nil if it could not be opened again.
	file   *os.File
	closed bool
	marked time.Time
}

// Path returns the path of the newest file.
func (l *File) Path() string { return l.path }

func openLogFile(path string, limit int64) (*File, error) {
	l := &File{path: path, limit: limit}
	return l, l.open()
}

func (l *File) open() (err error) {
	// The file exists if the app was already run in this second.
	l.file, err = os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	return err
}

// Write implements io.Writer.
func (l *File) Write(p []byte) (int, error) {
	if l == nil { // the run has no log files
		return len(p), nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return 0, os.ErrClosed
	}
	if l.file != nil {
		// The system knows the size: replicas that start in the same second share the file.
		if info, err := l.file.Stat(); err == nil && info.Size() >= l.limit {
			l.rotate(info)
		}
	}
	if l.file == nil {
		if err := l.open(); err != nil {
			return 0, err
		}
	}
	if l.timed {
		l.mark(time.Now())
	}
	return l.file.Write(p)
}

// rotate closes the full file and moves it away.
func (l *File) rotate(full fs.FileInfo) {
	_ = l.file.Close() // Windows does not rename open files
	l.file, l.marked = nil, time.Time{}
	if current, err := os.Stat(l.path); err != nil || !os.SameFile(current, full) {
		return // a replica has rotated it
	}
	_ = os.Remove(l.path + olderSuffix) // Windows does not replace a file that somebody reads
	if atomicfile.Rename(l.path, l.path+olderSuffix) != nil {
		_ = os.Truncate(l.path, 0) // the limit also holds while another program keeps it open
		_ = os.Remove(l.path + timesSuffix)
	}
	_ = os.Remove(l.path + olderSuffix + timesSuffix)
	_ = atomicfile.Rename(l.path+timesSuffix, l.path+olderSuffix+timesSuffix) // most logs have none
}

// Close implements io.Closer.
func (l *File) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}

// logReader reads a File while it is written and rotated.
type logReader struct {
	path string
	// files are those that are not read to their end, the oldest first. The last one stays.
	files []*os.File
}

// openLogReader returns a reader at the beginning of the older file, if there is one.
func openLogReader(path string) (*logReader, error) {
	r := &logReader{path: path}
	if err := r.openNew(); err != nil {
		return nil, errors.Join(err, r.close())
	}
	if len(r.files) == 0 {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	return r, nil
}

// openNew opens the files of the log that have begun after the last open one.
func (r *logReader) openNew() error {
	var found []*os.File
	// The newest first: after a rotation in between, both names give the same file, and none is skipped.
	for _, name := range []string{r.path, r.path + olderSuffix} {
		// Unlike os.Open, this lets the writer rename the file on Windows.
		f, err := os.OpenInRoot(filepath.Dir(name), filepath.Base(name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			r.files = append(r.files, found...)
			return err
		}
		if isLast(r.files, f) || isLast(found, f) {
			_ = f.Close()
			break
		}
		found = append([]*os.File{f}, found...)
	}
	r.files = append(r.files, found...)
	return nil
}

// isLast reports whether f is the same file as the last one of a list.
func isLast(files []*os.File, f *os.File) bool {
	if len(files) == 0 {
		return false
	}
	last, err1 := files[len(files)-1].Stat()
	info, err2 := f.Stat()
	return err1 == nil && err2 == nil && os.SameFile(last, info)
}

// seekTail skips all but the last n lines.
func (r *logReader) seekTail(n int) error {
	for i := len(r.files) - 1; i >= 0; i-- {
		found, err := seekTail(r.files[i], n)
		if err != nil {
			return err
		}
		n -= found
	}
	return nil
}

// copyTo copies the lines that have not been read.
func (r *logReader) copyTo(w io.Writer) (total int64, err error) {
	err = r.eachFile(func(f *os.File) error {
		n, err := io.Copy(w, f)
		total += n
		return err
	})
	return total, err
}

// eachFile passes the files that may have new lines to read, the oldest first. It misses some only if the log was
// rotated more than twice since the last call.
func (r *logReader) eachFile(read func(*os.File) error) error {
	if err := r.openNew(); err != nil {
		return err
	}
	for {
		f := r.files[0]
		at, _ := f.Seek(0, io.SeekCurrent)
		if info, err := f.Stat(); err == nil && info.Size() < at { // it was emptied
			_, _ = f.Seek(0, io.SeekStart)
		}
		if err := read(f); err != nil || len(r.files) == 1 {
			return err
		}
		_ = f.Close()
		r.files = r.files[1:]
	}
}

func (r *logReader) close() error {
	var errs []error
	for _, f := range r.files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}
