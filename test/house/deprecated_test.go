package house

import (
	"go/ast"
	"go/token"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// deprecatedPackages returns the import paths of the packages whose comment has Go's marker.
func deprecatedPackages(t *testing.T) map[string]bool {
	t.Helper()
	deprecated := make(map[string]bool)
	sources(t, func(name string, _ *token.FileSet, file *ast.File) {
		if strings.Contains(file.Doc.Text(), "\n\nDeprecated: ") {
			deprecated[modulePath()+"/"+path.Dir(name)] = true
		}
	})
	require.NotEmpty(t, deprecated)
	return deprecated
}

func TestDeprecatedPackagesAreOneFile(t *testing.T) {
	deprecated := deprecatedPackages(t)
	sources(t, func(name string, _ *token.FileSet, _ *ast.File) {
		if deprecated[modulePath()+"/"+path.Dir(name)] {
			assert.Regexp(t, `/deprecated(_test|_unix|_windows)?\.go$`, name, "move the code of a deprecated package into deprecated.go")
		}
	})
}

func TestDeprecatedPackagesAreListed(t *testing.T) {
	page, err := os.ReadFile("../../docs/contributing/architecture.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Deprecated packages\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)`").FindAllStringSubmatch(section, -1) {
		listed = append(listed, modulePath()+"/"+row[1])
	}
	assert.ElementsMatch(t, slices.Collect(maps.Keys(deprecatedPackages(t))), listed, "correct the table in architecture.md")
}

// The import of a test counts only for a package that serves tests, such as kubetest.
func TestUnusedPublicPackagesAreDeprecated(t *testing.T) {
	public, used := make(map[string]bool), make(map[string]bool)
	sources(t, func(name string, _ *token.FileSet, file *ast.File) {
		isTest := strings.HasSuffix(name, "_test.go")
		if !isTest && file.Name.Name != "main" && strings.HasPrefix(name, "pkg/") && !strings.Contains(name, "/internal/") {
			public[modulePath()+"/"+path.Dir(name)] = true
		}
		for _, spec := range file.Imports {
			if imported := strings.Trim(spec.Path.Value, `"`); !isTest || strings.HasSuffix(imported, "test") {
				used[imported] = true
			}
		}
	})
	deprecated := deprecatedPackages(t)
	for p := range public {
		assert.True(t, used[p] || deprecated[p], "nothing imports %s: deprecate the package if it is released, or else delete it", p)
	}
}

// Deprecated packages stay only for other modules. The tests in test/ are exempt, because a forwarder is their only way to
// an internal package of pkg/.
func TestDeprecatedPackagesAreNotImported(t *testing.T) {
	deprecated := deprecatedPackages(t)
	sources(t, func(name string, _ *token.FileSet, file *ast.File) {
		if strings.HasPrefix(name, "test/") && strings.HasSuffix(name, "_test.go") {
			return
		}
		own := modulePath() + "/" + path.Dir(name)
		for _, spec := range file.Imports {
			if imported := strings.Trim(spec.Path.Value, `"`); deprecated[imported] && imported != own {
				t.Errorf("%s imports the deprecated package %s: import the one that its comment names", name, imported)
			}
		}
	})
}
