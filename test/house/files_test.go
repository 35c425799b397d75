package house

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/version"
)

func TestOnePackageComment(t *testing.T) {
	type docs struct{ code, tests, files []string }
	dirs := make(map[string]*docs)
	sources(t, func(file string, _ *token.FileSet, f *ast.File) {
		d := dirs[path.Dir(file)]
		if d == nil {
			d = &docs{}
			dirs[path.Dir(file)] = d
		}
		test := strings.HasSuffix(file, "_test.go")
		if !test {
			d.files = append(d.files, file)
		}
		switch {
		case f.Doc == nil:
		case test:
			d.tests = append(d.tests, file)
		default:
			d.code = append(d.code, file)
		}
		if f.Doc != nil {
			want := "Package " + f.Name.Name + " "
			if f.Name.Name == "main" {
				want = "Command "
			}
			assert.True(t, strings.HasPrefix(f.Doc.Text(), want), "%s: the package comment starts with %q", file, want)
		}
	})
	for dir, d := range dirs {
		if len(d.files) == 0 { // only tests
			assert.Len(t, d.tests, 1, "%s: exactly one test file has the package comment", dir)
			continue
		}
		assert.Len(t, d.code, 1, "%s: exactly one file has the package comment", dir)
		assert.Empty(t, d.tests, "%s: the package comment belongs into the code, not into a test", dir)
	}
}

// sharedState matches types that must not be package variables, because several sidecars
// in one process would share them.
var sharedState = regexp.MustCompile(`^(sync\.(Mutex|RWMutex|Map|Once|WaitGroup)|atomic\.\w+|slog\.(New|With|Default)|telemetry\.New\w+|prometheus\.New\w+|promauto\.\w+|http\.Client|rand\.New)$`)

func TestNoSharedState(t *testing.T) {
	sources(t, func(file string, fset *token.FileSet, f *ast.File) {
		if f.Name.Name == "main" || strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "test/") {
			return
		}
		if strings.HasSuffix(file, ".pb.go") { // generated; its variables hold only descriptors
			return
		}
		for _, decl := range f.Decls {
			gen, ok := decl.(*ast.GenDecl)
			if !ok || gen.Tok != token.VAR {
				continue
			}
			for _, spec := range gen.Specs {
				v := spec.(*ast.ValueSpec)
				for _, e := range append([]ast.Expr{v.Type}, v.Values...) {
					if name := typeOrCall(e); sharedState.MatchString(name) {
						t.Errorf("%s:%d: several sidecars in one process would share this variable of type %s; make it a field",
							file, fset.Position(v.Pos()).Line, name)
					}
				}
			}
		}
	})
}

// typeOrCall returns the name of the type or of the called function in a declaration.
func typeOrCall(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeOrCall(e.X)
	case *ast.UnaryExpr:
		return typeOrCall(e.X)
	case *ast.CompositeLit:
		return typeOrCall(e.Type)
	case *ast.CallExpr:
		return typeOrCall(e.Fun)
	case *ast.IndexExpr:
		return typeOrCall(e.X)
	case *ast.SelectorExpr:
		return selector(e)
	}
	return ""
}

// selector returns "pkg.Name", or "" for other expressions.
func selector(e ast.Expr) string {
	s, ok := e.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	x, ok := s.X.(*ast.Ident)
	if !ok {
		return ""
	}
	return x.Name + "." + s.Sel.Name
}

var (
	todo     = regexp.MustCompile(`\b(TODO|FIXME|XXX|HACK)\b`)
	reasoned = regexp.MustCompile(`\bTODO: \S+( \S+){3,}`)
)

func TestTodosHaveReasons(t *testing.T) {
	sources(t, func(file string, fset *token.FileSet, f *ast.File) {
		for _, group := range f.Comments {
			for _, c := range group.List {
				if todo.MatchString(c.Text) && !reasoned.MatchString(c.Text) {
					t.Errorf("%s:%d: write \"TODO: what is missing, and why it can wait\"", file, fset.Position(c.Pos()).Line)
				}
			}
		}
	})
}

var vagueNames = map[string]bool{"util": true, "utils": true, "common": true, "helper": true, "helpers": true, "manager": true, "types": true, "misc": true, "base": true, "shared": true, "internal": true}

func TestPackageNames(t *testing.T) {
	for _, p := range packages(t) {
		assert.False(t, vagueNames[p.Name], "%s: the name must say what the package provides", p.ImportPath)
	}
}

func TestComponentsPageListsAllDrivers(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "reference", "components.md"))
	require.NoError(t, err)
	sources, err := filepath.Glob(filepath.Join(root, "pkg", "drivers", "*.go"))
	require.NoError(t, err)
	found := 0
	for _, file := range sources {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, m := range regexp.MustCompile(`Register\("([^"]+)"`).FindAllSubmatch(data, -1) {
			found++
			name := strings.TrimPrefix(string(m[1]), "nameresolution.")
			if !strings.Contains(string(page), "`"+name+"`") {
				t.Errorf("docs/reference/components.md does not name %s", m[1])
			}
		}
	}
	require.NotZero(t, found, "no driver found: did the registration change?")
}

// Some files cannot read the owner from go.mod and must repeat it.
func TestOwner(t *testing.T) {
	module, err := os.ReadFile(filepath.Join(root, "go.mod"))
	require.NoError(t, err)
	m := regexp.MustCompile(`(?m)^module github\.com/([^/\s]+)/`).FindSubmatch(module)
	require.NotNil(t, m, "go.mod names no owner")
	require.Equal(t, version.Owner, string(m[1]), "pkg/system/version.Owner and go.mod")
	values, err := os.ReadFile(filepath.Join(root, "embed", "chart", "values.yaml"))
	require.NoError(t, err)
	require.Contains(t, string(values), "registry: ghcr.io/"+string(m[1])+"\n", "embed/chart/values.yaml")
	for installer, assignment := range map[string]string{"install.sh": "repository=https://%s\n", "install.ps1": "$repository = 'https://%s'\n"} {
		text, err := os.ReadFile(filepath.Join(root, "install", installer))
		require.NoError(t, err)
		require.Contains(t, string(text), fmt.Sprintf(assignment, modulePath()), "install/%s", installer)
		require.Equal(t, 1, bytes.Count(text, m[1]), "install/%s names the owner once", installer)
	}
	for _, file := range []string{"Makefile", "install/release.mk", ".goreleaser.yaml"} {
		text, err := os.ReadFile(filepath.Join(root, file))
		require.NoError(t, err)
		require.NotContains(t, string(text), string(m[1]), "%s must read it from go.mod", file)
	}
}
