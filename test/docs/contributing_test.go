//go:build linux

package docs

import (
	"go/scanner"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	codeSpan = regexp.MustCompile("`([^`]+)`")
	// pathSpan matches "pkg/cli", "docs/" and "settle.go". A path with a placeholder, such as "python/NAME", does not match.
	pathSpan = regexp.MustCompile(`^(?:[a-z\d_.*-]+(?:/[a-z\d_.*-]*)+|[\w/-]+\.(?:go|md|py|sh|yml|toml))$`)
	// nameSpan matches "newBlocks", "Engine.Turn" and "tier.Second". Without mixed case, a word could be anything.
	nameSpan  = regexp.MustCompile(`^[A-Za-z]\w*(?:\.[A-Za-z]\w*)*$`)
	mixedCase = regexp.MustCompile(`[a-z][A-Z]|[A-Z][a-z]`)
)

// notInRepository has the prefixes of what only looks like a path or a Go name of this repository.
var notInRepository = []string{
	// Other projects, and registries.
	"github.com/", "gopkg.in/", "go.etcd.io/", "go-viper/", "hashicorp/", "microsoft/", "redis/go-redis", "charts/dapr",
	// The standard library.
	"sync.", "testing/",
	// What a build, a test or a maintainer generates.
	".cache/", "bin/", "dist/", "testdata/fuzz", "install/release.pub", "Runtime_",
	// Stored data.
	"dapr.io/", "deploy.dapr.io/", ".dapr/project", "data/local/", "run/*", "logs/*", "logs/steps/",
	"leadership/", "notes/", "sSTATUS", "nHASH", "exports-v1/", "schedulerLineage",
}

// The check uses tokens instead of types, to be quick. It finds a name that is gone, but not a method that has moved to
// another type of its package.
func TestContributorsPagesNameExistingCode(t *testing.T) {
	files := repositoryFiles(t)
	paths, packages := partialPaths(files), namesByPackage(t, files)
	checked := 0
	for _, page := range files {
		if path.Dir(page) != "docs/contributing" && page != "CONTRIBUTING.md" {
			continue
		}
		for i, line := range strings.Split(textOf(t, page), "\n") {
			for _, m := range codeSpan.FindAllStringSubmatch(line, -1) {
				switch span := m[1]; {
				case slices.ContainsFunc(notInRepository, func(prefix string) bool { return strings.HasPrefix(span, prefix) }):
				case pathSpan.MatchString(span):
					checked++
					assert.True(t, hasPath(paths, span), "%s:%d: no file or directory is named %s", page, i+1, span)
				case nameSpan.MatchString(span) && mixedCase.MatchString(span):
					checked++
					assert.True(t, hasName(packages, span), "%s:%d: no Go package has the name %s", page, i+1, span)
				}
			}
		}
	}
	require.Greater(t, checked, 400, "number of paths and names")
}

// partialPaths returns every way to name the files and their directories. The pages leave out leading directories,
// as in "state/http.go" for "pkg/blocks/state/http.go".
func partialPaths(files []string) map[string]bool {
	paths := make(map[string]bool)
	for _, file := range files {
		parts := strings.Split(file, "/")
		for first := range parts {
			for last := first; last < len(parts); last++ {
				paths[strings.Join(parts[first:last+1], "/")] = true
			}
		}
	}
	return paths
}

func hasPath(paths map[string]bool, pattern string) bool {
	if !strings.Contains(pattern, "*") {
		return paths[path.Clean(pattern)]
	}
	for candidate := range paths {
		if matches, _ := path.Match(pattern, candidate); matches {
			return true
		}
	}
	return false
}

// packageNames has the names in the Go files of one directory.
type packageNames struct {
	// qualifiers has the names of the package and its types.
	qualifiers map[string]bool
	// all also has string literals and JSON tags, because the pages name settings and stored keys too.
	all map[string]bool
}

// namesByPackage returns the names in each directory. Comments do not count, because they can be outdated too.
func namesByPackage(t *testing.T, files []string) map[string]packageNames {
	t.Helper()
	packages := make(map[string]packageNames)
	for _, file := range files {
		if path.Ext(file) != ".go" {
			continue
		}
		names, found := packages[path.Dir(file)]
		if !found {
			names = packageNames{qualifiers: make(map[string]bool), all: make(map[string]bool)}
			packages[path.Dir(file)] = names
		}
		source := []byte(textOf(t, file))
		var tokens scanner.Scanner
		tokens.Init(token.NewFileSet().AddFile(file, -1, len(source)), source, nil, 0)
		var previous token.Token
		for _, kind, text := tokens.Scan(); kind != token.EOF; _, kind, text = tokens.Scan() {
			if tag, isTag := strings.CutPrefix(text, "`json:"); isTag {
				text, _, _ = strings.Cut(tag, ",")
			}
			if kind == token.IDENT || kind == token.STRING {
				names.all[strings.Trim(text, "`\"")] = true
			}
			if previous == token.PACKAGE || previous == token.TYPE {
				names.qualifiers[text] = true
			}
			previous = kind
		}
	}
	return packages
}

// hasName reports whether one package has all parts of a name such as "Engine.Turn". The first of several parts must
// be the package or one of its types.
func hasName(packages map[string]packageNames, name string) bool {
	parts := strings.Split(name, ".")
	for _, names := range packages {
		if len(parts) > 1 && !names.qualifiers[parts[0]] {
			continue
		}
		if !slices.ContainsFunc(parts, func(part string) bool { return !names.all[part] }) {
			return true
		}
	}
	return false
}
