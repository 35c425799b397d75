package dockerfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const byteOrderMark = "\ufeff"

// Read returns the text of a Dockerfile. Its errors name the file.
func Read(path string) (string, error) {
	text, err := readAsEngine(path)
	return strings.TrimPrefix(text, byteOrderMark), err
}

// readAsEngine decodes nothing, because no engine does. An ignore file in UTF-16 excludes no file.
func readAsEngine(path string) (string, error) {
	content, err := textfile.ReadRaw(path)
	if err != nil {
		return "", err
	}
	content = bytes.ReplaceAll(content, []byte("\r\n"), []byte("\n"))
	switch {
	case bytes.Contains(content, []byte{0}):
		err = errors.New("a container engine cannot read UTF-16, which Windows PowerShell writes: save the file as UTF-8")
	case bytes.Contains(bytes.TrimRight(content, "\r\n"), []byte("\r")) && !bytes.Contains(content, []byte("\n")):
		err = errors.New("a container engine does not end a line at a carriage return: save the file with line feeds")
	default:
		return string(content), nil
	}
	return "", fmt.Errorf("%s: %w", path, err)
}

// In returns the path of the file in a directory that has the first of the names, in any case, or "".
func In(dir string, names ...string) string {
	entries, _ := os.ReadDir(dir) // a directory that cannot be read cannot be built either
	for _, name := range names {
		i := slices.IndexFunc(entries, func(e os.DirEntry) bool { return !e.IsDir() && strings.EqualFold(e.Name(), name) })
		if i >= 0 {
			return filepath.Join(dir, entries[i].Name())
		}
	}
	return ""
}

var likelyName = regexp.MustCompile(`(?i)^(docker|container)file($|[._-])|\.dockerfile$`)

// Near returns the files in a directory and in its subdirectories that look like Dockerfiles.
func Near(dir string) (found []string) {
	for _, file := range slices.Concat(Glob(dir, "*"), Glob(dir, "*/*")) {
		isIgnoreFile := strings.HasSuffix(file, "ignore")
		if likelyName.MatchString(filepath.Base(file)) && !isIgnoreFile && !strings.Contains(file, ".devcontainer") {
			found = append(found, file)
		}
	}
	return found
}

// Glob returns the paths below a directory that match a pattern with slashes. The directory's own name is no pattern.
func Glob(dir, pattern string) (paths []string) {
	matches, _ := fs.Glob(os.DirFS(dir), pattern) // a malformed pattern matches nothing
	for _, match := range matches {
		paths = append(paths, filepath.Join(dir, match))
	}
	return paths
}

// Upward returns dir and the directories above it, up to top. It returns only dir if that is not below top.
func Upward(dir, top string) []string {
	dirs := []string{dir}
	for dir != top && Contains(top, dir) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		dirs = append(dirs, dir)
	}
	return dirs
}

// Contains reports whether a path is a directory, or below it.
func Contains(dir, path string) bool {
	below, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(below)
}

// Below returns a path with slashes that is relative to a directory. On another drive, it stays absolute.
func Below(dir, path string) string {
	if below, err := filepath.Rel(dir, path); err == nil {
		path = below
	}
	return filepath.ToSlash(path)
}
