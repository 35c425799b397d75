package house

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const unexportedDir = "pkg/runtime/unexported"

// TestUnexportedFieldsAreDeclared makes sure that TestUnexportedFields sees each use of a library's unexported field.
func TestUnexportedFieldsAreDeclared(t *testing.T) {
	tested := depsOf(t, "pkg/drivers/all")
	total := 0
	sources(t, func(name string, fset *token.FileSet, file *ast.File) {
		dir := path.Dir(name)
		inProduct := strings.HasPrefix(name, "pkg/") || strings.HasPrefix(name, "cmd/")
		if !inProduct || strings.HasSuffix(name, "_test.go") || dir == unexportedDir {
			return
		}
		declarations, unchecked := fieldUses(file)
		for _, use := range unchecked {
			t.Errorf("%s:%d: reach an unexported field only through a package variable of the form name = unexported.Declare[T](...)", name, fset.Position(use.Pos()).Line)
		}
		if declarations == 0 {
			return
		}
		total += declarations
		built, err := build.Default.MatchFile(path.Join(root, dir), path.Base(name))
		require.NoError(t, err)
		assert.True(t, built && slices.Contains(tested, modulePath()+"/"+dir), "%s declares unexported fields, so pkg/drivers/all must link it", name)
	})
	require.NotZero(t, total)
}

// fieldUses counts the declarations that run when the package is initialized. It returns all others, the imports that
// would hide one, and the reflection that would bypass package unexported.
func fieldUses(file *ast.File) (declarations int, unchecked []ast.Node) {
	initializers := make(map[token.Pos]bool)
	for _, decl := range file.Decls {
		if gen, ok := decl.(*ast.GenDecl); ok && gen.Tok == token.VAR {
			for _, spec := range gen.Specs {
				for _, value := range spec.(*ast.ValueSpec).Values {
					_, initializers[value.Pos()] = value.(*ast.CallExpr)
				}
			}
		}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.ImportSpec:
			if n.Name != nil && strings.Contains(n.Path.Value, unexportedDir) {
				unchecked = append(unchecked, n)
			}
		case *ast.SelectorExpr:
			declares := strings.HasPrefix(selector(n), "unexported.Declare")
			reflects := selector(n) == "reflect.NewAt" || slices.Contains([]string{"FieldByName", "FieldByNameFunc", "UnsafeAddr", "UnsafePointer"}, n.Sel.Name)
			if declares && initializers[n.Pos()] {
				declarations++
			} else if declares || reflects {
				unchecked = append(unchecked, n)
			}
		}
		return true
	})
	return declarations, unchecked
}

func TestFieldUses(t *testing.T) {
	for source, want := range map[string]int{
		`var a, b = unexported.Declare[int]("a", o), unexported.DeclareMap("b", o)`: 0,
		`func f() { var a = unexported.Declare[int]("a", o) }`:                      1,
		`var f = lazy(func() { unexported.DeclareMap("a", o) })`:                    1,
		`var declare = unexported.Declare[int]`:                                     1,
		`import u "module/` + unexportedDir + `"`:                                   1,
		`func f() { reflect.NewAt(t, v.FieldByName("a").Addr().UnsafePointer()) }`:  3,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p\n"+source, 0)
		require.NoError(t, err)
		_, unchecked := fieldUses(file)
		require.Len(t, unchecked, want, source)
	}
}
