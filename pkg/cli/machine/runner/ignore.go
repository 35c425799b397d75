package runner

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
)

// defaultIgnore matches files that are not source code: hidden files, and those that package managers and Python write.
var defaultIgnore = []string{".*", "node_modules", "__pycache__"}

// windowsSeparator finds a backslash before a character that needs no escape. The pattern would silently match nothing.
var windowsSeparator = regexp.MustCompile(`\\[\pL\pN_.]`)

// ignoreRules are patterns with the syntax of .gitignore. The last one that matches decides. The matchers of Helm and
// Kustomize, which the CLI links, have no "**".
type ignoreRules struct {
	// base is the absolute path of the directory that the patterns are relative to.
	base  string
	rules []ignoreRule
	// command starts the app, in base.
	command []string
	// steps restart the app themselves, when they have handled a change of their files.
	steps []Step
	// runFile is the path of the run file, or "". A restart of the app would not apply its changes.
	runFile string
}

type ignoreRule struct {
	// parts are patterns of path.Match, or "**" for any number of directories.
	parts            []string
	negated, onlyDir bool
}

// newIgnoreRules returns the default rules, followed by the patterns.
func newIgnoreRules(base string, patterns []string) (ignoreRules, error) {
	all := ignoreRules{base: base}
	for _, pattern := range slices.Concat(defaultIgnore, patterns) {
		rule, err := parseIgnoreRule(pattern)
		if err != nil {
			return all, fmt.Errorf("%q %w", pattern, err)
		}
		all.rules = append(all.rules, rule)
	}
	return all, nil
}

// CheckIgnore returns an error if a pattern of RunOptions.WatchIgnore is invalid.
func CheckIgnore(pattern string) error {
	_, err := newIgnoreRules("", []string{pattern})
	return err
}

func parseIgnoreRule(pattern string) (r ignoreRule, err error) {
	pattern, r.negated = strings.CutPrefix(strings.TrimSpace(pattern), "!")
	pattern, r.onlyDir = strings.CutSuffix(pattern, "/")
	if strings.Trim(pattern, "/") == "" {
		return r, errors.New("is empty: write a pattern such as *.log, and in YAML put one that begins with * or ! in quotes")
	}
	if !strings.Contains(pattern, "/") {
		pattern = "**/" + pattern
	}
	for part := range strings.SplitSeq(strings.TrimPrefix(path.Clean(pattern), "/"), "/") {
		part = strings.ReplaceAll(part, "[!", "[^")
		if _, err := path.Match(part, ""); err != nil || windowsSeparator.MatchString(part) {
			return r, errors.New(`is not a pattern: close each [ with ], and separate directories with /`)
		}
		r.parts = append(r.parts, part)
	}
	if r.parts[len(r.parts)-1] == "**" { // matches a directory's contents, but not the directory itself
		r.parts = append(r.parts, "*")
	}
	return r, nil
}

// ignores reports whether changes of a file or directory below root are ignored. As in Git, everything in an ignored
// directory is ignored. root itself is never ignored, because the user has named it, nor are base and its parents.
func (all ignoreRules) ignores(root, name string, isDir bool) bool {
	if slices.ContainsFunc(all.steps, func(s Step) bool { return slices.Contains(s.Watch, name) }) {
		return true
	}
	for ; len(name) > len(root); name, isDir = filepath.Dir(name), true {
		relative, err := filepath.Rel(all.base, name)
		if err != nil { // it is on another drive
			relative = name
		}
		if last := filepath.Base(relative); last == "." || last == ".." {
			return false
		}
		if all.matches(name, relative, isDir) {
			return true
		}
	}
	return false
}

// matches applies the patterns to one path, which is also given relative to base. If none matches, it ignores the run file, its environments, and the
// output of build tools, because a command that builds the app would restart itself.
func (all ignoreRules) matches(name, relative string, isDir bool) bool {
	names := strings.Split(filepath.ToSlash(relative), "/")
	for _, r := range slices.Backward(all.rules) {
		if (isDir || !r.onlyDir) && matchParts(r.parts, names) {
			return !r.negated
		}
	}
	isOfEnvironments := all.runFile != "" && environment.IsDir(all.runFile, name)
	if name == all.runFile || isOfEnvironments {
		return true
	}
	return isBuildOutput(name) && !all.runsFrom(name)
}

// runsFrom reports whether the command names a path in a directory, as "java -jar target/app.jar" does. Such an app is built
// by another command, and must restart after that build.
func (all ignoreRules) runsFrom(dir string) bool {
	return slices.ContainsFunc(all.command, func(arg string) bool {
		if !filepath.IsAbs(arg) {
			arg = filepath.Join(all.base, arg)
		}
		return strings.HasPrefix(filepath.Clean(arg), dir+string(filepath.Separator))
	})
}

// matchParts reports whether the names of a path match the parts of a pattern. It backtracks only to the last "**", so
// its running time is at most the product of the two lengths.
func matchParts(parts, names []string) bool {
	p, star, resume := 0, -1, 0
	for n := 0; n < len(names); {
		switch {
		case p < len(parts) && parts[p] == "**":
			star, resume, p = p, n, p+1
		case p < len(parts) && matchName(parts[p], names[n]):
			p, n = p+1, n+1
		case star < 0:
			return false
		default:
			resume++
			p, n = star+1, resume
		}
	}
	return p == len(parts)
}

func matchName(pattern, name string) bool {
	matched, _ := path.Match(pattern, name) // parseIgnoreRule has checked the pattern
	return matched
}
