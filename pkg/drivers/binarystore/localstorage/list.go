package localstorage

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
)

// scanTime is how long one page is searched for. The names are inside the files, so a rare prefix needs many reads.
const scanTime = time.Second

// List implements binarystore.Driver. It walks through rootPath, and its cursor is the path at which the walk continues.
func (s *store) List(ctx context.Context, prefix, cursor string, limit int) (binarystore.Page, error) {
	budget := scanTime
	if deadline, ok := ctx.Deadline(); ok {
		budget = min(budget, time.Until(deadline)/2)
	}
	l := &lister{store: s, prefix: prefix, limit: limit, end: time.Now().Add(budget)}
	err := l.walk("", cursor)
	return l.page, err
}

// lister collects one page. Its paths are relative to rootPath, and have slashes.
type lister struct {
	*store
	prefix string
	limit  int
	end    time.Time

	page     binarystore.Page
	previous string // the last result of pausePoint
}

// walk visits the entries of a directory until the page has a cursor. It begins at from, which is a path below the directory.
func (l *lister) walk(directory, from string) error {
	entries, err := os.ReadDir(filepath.Join(l.base, directory))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, fs.ErrPermission) && directory != "":
		l.warn(directory, err)
		return nil
	case err != nil:
		return err
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return compare(a.Name(), b.Name()) })
	first, below, _ := strings.Cut(from, "/")
	for _, entry := range entries {
		at := path.Join(directory, entry.Name())
		position := compare(entry.Name(), first)
		switch {
		case position < 0 || !l.concerns(at, entry):
		case position == 0 && below != "" && isDirectory(at, entry):
			err = l.walk(at, below)
		default:
			err = l.visit(at, entry)
		}
		if err != nil || l.page.Next != "" {
			return err
		}
	}
	return nil
}

// compare puts the directory of our format last. Replacing a plain file moves it there, and must not hide it from a listing.
func compare(a, b string) int {
	isLast := func(name string) int {
		if name == formatDirectory {
			return 1
		}
		return 0
	}
	return cmp.Or(isLast(a)-isLast(b), strings.Compare(a, b))
}

// isDirectory follows links only inside our format, as Get does.
func isDirectory(at string, entry fs.DirEntry) bool {
	isLink := entry.Type()&fs.ModeSymlink != 0
	return entry.IsDir() || isLink && hashedPath.MatchString(at) && !ownFile.MatchString(at)
}

// concerns reports whether an entry can be or contain a file with the prefix.
func (l *lister) concerns(at string, entry fs.DirEntry) bool {
	switch {
	case hashedPath.MatchString(at):
		return true
	case !l.plain.serves(at) || at == "lost+found" && entry.IsDir():
		return false
	}
	leadsToPrefix := !entry.Type().IsRegular() && strings.HasPrefix(l.prefix, at+"/")
	return leadsToPrefix || strings.HasPrefix(at, l.prefix)
}

func (l *lister) visit(at string, entry fs.DirEntry) error {
	point := pausePoint(at)
	hasAdvanced := l.previous != "" && point != l.previous
	if hasAdvanced && (!time.Now().Before(l.end) || len(l.page.Warnings) >= l.limit) {
		l.page.Next = point
		return nil
	}
	l.previous = point
	if isDirectory(at, entry) {
		return l.walk(at, "")
	}
	file, err := l.describe(at, entry)
	switch {
	case errors.Is(err, fs.ErrNotExist): // deleted in the meantime, or replaced by a file of our format
	case err != nil:
		l.warn(at, err)
	case !strings.HasPrefix(file.Name, l.prefix):
	case len(l.page.Files) == l.limit:
		l.page.Next = at
	default:
		l.page.Files = append(l.page.Files, file)
	}
	return nil
}

// pausePoint returns the cursor of a page that ends early. It keeps only four digits of a hash, because the whole hash
// would let a client confirm the name of another store's file.
func pausePoint(at string) string {
	if hashedPath.MatchString(at) {
		return at[:min(len(at), len("v1/00/0000"))]
	}
	return at
}

func (l *lister) describe(at string, entry fs.DirEntry) (binarystore.Entry, error) {
	if ownFile.MatchString(at) {
		return l.readHeader(filepath.Join(l.base, at))
	}
	if !entry.Type().IsRegular() {
		return binarystore.Entry{}, errors.New("it is a link or a special file: replace it with a regular file")
	}
	if _, err := os.Lstat(l.path(at)); err == nil {
		return binarystore.Entry{}, fs.ErrNotExist
	}
	info, err := entry.Info()
	if err != nil {
		return binarystore.Entry{}, err
	}
	return binarystore.Entry{Name: at, Size: info.Size()}, nil
}

// readHeader describes a file of our format.
func (s *store) readHeader(file string) (binarystore.Entry, error) {
	f, err := os.Open(file)
	if err != nil {
		return binarystore.Entry{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return binarystore.Entry{}, err
	}
	line, err := bufio.NewReader(f).ReadSlice('\n') // the buffer is longer than any name
	if _, failed := errors.AsType[*fs.PathError](err); failed {
		return binarystore.Entry{}, err
	}
	name := strings.TrimSuffix(string(line), "\n")
	if err != nil || s.path(name) != file {
		return binarystore.Entry{}, errors.New("it is damaged, because its first line is not its name: write the file again, or remove it")
	}
	return binarystore.Entry{Name: name, Size: info.Size() - int64(len(line))}, nil
}

func (l *lister) warn(at string, err error) {
	reason := strings.ToValidUTF8(err.Error(), "?") // it may have a path, and gRPC sends only UTF-8
	l.page.Warnings = append(l.page.Warnings, fmt.Sprintf("cannot list %q in rootPath: %s", at, reason))
}
