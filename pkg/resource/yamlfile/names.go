package yamlfile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// HasEnding reports whether the name ends in .yaml or .yml, in upper or lower case.
func HasEnding(name string) bool {
	ending := filepath.Ext(name)
	return strings.EqualFold(ending, ".yaml") || strings.EqualFold(ending, ".yml")
}

// IsLeftover reports whether macOS or an editor has put the file beside one of the user. Other hidden
// files are the user's own, and Dapr reads them.
func IsLeftover(name string) bool {
	name = filepath.Base(name)
	return slices.ContainsFunc([]string{"._", ".#", ".~", "~$"}, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// List returns the paths of the YAML files and of the subdirectories in a directory, sorted by name. It
// follows links. It leaves out leftovers, and the directories such as "..data" behind the links of a
// mounted ConfigMap. A broken link counts as a file, so that reading it gives the error.
// The files of default components count as YAML files.
func List(dir string) (files, subdirs []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		path, isDir := filepath.Join(dir, e.Name()), e.IsDir()
		if !isDir && !e.Type().IsRegular() {
			info, err := os.Stat(path)
			if isDir = err == nil && info.IsDir(); err == nil && !isDir && !info.Mode().IsRegular() {
				continue // reading a pipe would block
			}
		}
		switch {
		case isDir && !strings.HasPrefix(e.Name(), ".."):
			subdirs = append(subdirs, path)
		case !isDir && HasEnding(strings.TrimSuffix(path, defaults.FileEnding)) && !IsLeftover(path):
			files = append(files, path)
		}
	}
	return files, subdirs, err
}

// IsExtension reports whether a key starts with "x-". As in Docker Compose, such a key holds anchors
// or notes, and is ignored without a warning.
func IsExtension(key string) bool {
	return strings.HasPrefix(key, "x-") || strings.HasPrefix(key, "X-")
}

// Likely returns the known name that an unknown field probably means, or "". nearMiss is true if the
// field is a typo of it: apart from case, "-" and "_", one letter differs, or two of at least eight. A near
// miss fails "dapr lint", unless the known name is set too.
func Likely(name string, known []string) (likely string, nearMiss bool) {
	const longestName = 100
	if len(name) > longestName {
		return "", false
	}
	name = strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(name, "-", ""), "_", ""))
	if likely = nearest.Name(name, known); likely == "" {
		return "", false
	}
	return likely, nearest.IsTypo(name, likely)
}
