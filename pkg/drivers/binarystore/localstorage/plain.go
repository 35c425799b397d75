package localstorage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

var (
	// hashedPath matches the paths of this store's files below rootPath, and their directories.
	hashedPath = regexp.MustCompile(`^v1(/[0-9a-f]{2}(/[0-9a-f]{64})?)?$`)
	// ownFile matches the files of our format, also those of a store whose rootPath is below this one's.
	ownFile = regexp.MustCompile(`(?i)(^|/)v1/([0-9a-f]{2}/[0-9a-f]{64}|uploads/[^/]*\.(part|lock))$`)
)

// systemDirectories are those that Dapr's driver refuses to serve.
var systemDirectories = []string{"/proc", "/sys", "/boot", "/var/run/secrets"}

// plainFiles are the files that Dapr's driver has written, each at rootPath/NAME. This driver reads and deletes them. A
// file of our format with the same name takes precedence. The zero value has no files.
type plainFiles struct{ root string }

// systemDirectoryOf returns the system directory that contains root or that root contains, or "".
func systemDirectoryOf(root string) string {
	spellings := func(path string) []string {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			return []string{path, resolved}
		}
		return []string{path}
	}
	contains := func(outer, inner string) bool {
		return strings.HasPrefix(inner+"/", strings.TrimSuffix(outer, "/")+"/")
	}
	for _, system := range systemDirectories {
		for _, a := range spellings(system) {
			for _, b := range spellings(root) {
				if contains(a, b) || contains(b, a) {
					return system
				}
			}
		}
	}
	return ""
}

// serves reports whether a path below rootPath may be a plain file.
func (p plainFiles) serves(name string) bool { return p.root != "" && !ownFile.MatchString(name) }

// with calls use if there is a regular file of this name, and returns fs.ErrNotExist otherwise. No link leads out of rootPath.
func (p plainFiles) with(name string, use func(*os.Root) error) error {
	if !p.serves(name) {
		return fs.ErrNotExist
	}
	root, err := os.OpenRoot(p.root)
	if err != nil {
		return err
	}
	defer root.Close()
	info, err := root.Lstat(name)
	switch {
	case err == nil && info.Mode().IsRegular():
		return use(root)
	case err == nil || isImpossible(err):
		return fs.ErrNotExist
	}
	return err
}

// isImpossible reports whether the file system cannot have a file of that name. Windows has many errors for that.
func isImpossible(err error) bool {
	if runtime.GOOS == "windows" {
		return !errors.Is(err, fs.ErrPermission)
	}
	return errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENAMETOOLONG) || errors.Is(err, syscall.EILSEQ)
}

func (p plainFiles) has(name string) bool {
	return p.with(name, func(*os.Root) error { return nil }) == nil
}

func (p plainFiles) open(name string) (f *os.File, err error) {
	err = p.with(name, func(root *os.Root) error {
		f, err = root.Open(name)
		return err
	})
	return f, err
}

func (p plainFiles) remove(name string) error {
	return p.with(name, func(root *os.Root) error {
		if err := root.Remove(name); err != nil {
			return err
		}
		return atomicfile.SyncDirectory(filepath.Dir(filepath.Join(p.root, name)))
	})
}
