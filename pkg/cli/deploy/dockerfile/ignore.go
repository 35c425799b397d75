package dockerfile

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// IgnoreName is the name of the ignore file that every engine knows.
const IgnoreName = ".dockerignore"

// IgnoreFiles returns each file that some engine reads for a build, in place of all others. BuildKit and Podman prefer one
// with the Dockerfile's name, and Podman prefers .containerignore. The first is .dockerignore, which may not exist.
func IgnoreFiles(dockerfile, context string) []string {
	files := []string{filepath.Join(context, IgnoreName)}
	for _, file := range []string{filepath.Join(context, ".containerignore"), dockerfile + IgnoreName, dockerfile + ".containerignore"} {
		if layout.Exists(file) {
			files = append(files, file)
		}
	}
	return files
}

// Ignore has the patterns of an ignore file.
type Ignore struct {
	matcher *patternmatcher.PatternMatcher
}

// ReadIgnore reads an ignore file, which need not exist, as if it ended with more lines. Its errors name the file.
func ReadIgnore(path, more string) (*Ignore, error) {
	text, err := readAsEngine(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var patterns []string
	for i, line := range strings.Split(text+"\n"+more, "\n") {
		// Not every engine skips the mark, so the pattern after it may exclude nothing.
		if strings.HasPrefix(line, byteOrderMark) {
			continue
		}
		found, err := ignorefile.ReadAll(strings.NewReader(line))
		if err != nil {
			return nil, fmt.Errorf("%s: line %d is too long for a container engine: write one pattern on each line", path, i+1)
		}
		if _, err := patternmatcher.Matches(".x", found); err != nil {
			return nil, fmt.Errorf("%s: line %d is no valid pattern: close each [ with a ], and write paths with slashes", path, i+1)
		}
		patterns = append(patterns, found...)
	}
	matcher, err := patternmatcher.New(patterns)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &Ignore{matcher}, nil
}

// Excludes reports whether a path that is relative to the context stays out of the build.
func (i *Ignore) Excludes(path string) bool {
	isExcluded, err := i.matcher.MatchesOrParentMatches(path)
	return isExcluded && err == nil
}

// ExcludesAll is Excludes for a directory with everything in it.
func (i *Ignore) ExcludesAll(dir string) bool { return !i.matcher.Exclusions() && i.Excludes(dir) }

// special matches what would not stand for itself in a pattern. The engines do not agree on how to escape it.
var special = regexp.MustCompile(`[*\[\]\\^\x00-\x1f]|^[!# ]| $`)

// Pattern returns the line that excludes a path with slashes.
func Pattern(path string) string { return special.ReplaceAllString(path, "?") }
