package environment

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Dirs returns the directories that belong to the environments of a run file, and to nothing else. That is Root, unless
// it has other content, such as a package of an app. planned names environments that need not exist yet.
func Dirs(runFile string, planned ...string) (dirs []string) {
	names := slices.Compact(slices.Sorted(slices.Values(append(Names(runFile), planned...))))
	entries, _ := os.ReadDir(Root(runFile)) // It need not exist yet.
	isShared := slices.ContainsFunc(entries, func(entry os.DirEntry) bool {
		return !slices.Contains(names, entry.Name()) && !strings.HasPrefix(entry.Name(), ".")
	})
	if len(names) > 0 && !isShared {
		return []string{Root(runFile)}
	}
	for _, name := range names {
		dirs = append(dirs, filepath.Join(Root(runFile), name))
	}
	return dirs
}

// IsDir reports whether an absolute path is one of Dirs. It reads the disk only for a path that could be.
func IsDir(runFile, path string) bool {
	couldBe := path == Root(runFile) || filepath.Dir(path) == Root(runFile)
	return couldBe && slices.Contains(Dirs(runFile), path)
}

// DirOf returns the directory of the environment whose file or resource has an absolute path, or "". It looks only at
// the path.
func DirOf(path string) string {
	dir := filepath.Dir(path)
	switch {
	case filepath.Base(dir) == resourcesDirName:
		dir = filepath.Dir(dir)
	case filepath.Base(path) != FileName:
		return ""
	}
	if filepath.Base(filepath.Dir(dir)) != DirName || !isName(filepath.Base(dir)) {
		return ""
	}
	return dir
}
