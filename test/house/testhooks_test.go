package house

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestBlocksKnowOnlyTheHooks keeps the test mode in the sidecar and in package testhooks.
func TestBlocksKnowOnlyTheHooks(t *testing.T) {
	checked := 0
	sources(t, func(path string, fset *token.FileSet, file *ast.File) {
		name, ok := inSidecar(path)
		if !ok || strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "sidecar/") || strings.HasPrefix(name, "runtime/testhooks/") {
			return
		}
		checked++
		for _, use := range testModeUses(file) {
			t.Errorf("%s:%d reaches the test mode through %s: use package testhooks, and Hooks in the options", path, fset.Position(use.Pos()).Line, use.Sel.Name)
		}
	})
	require.NotZero(t, checked)
}

// testModeUses returns the uses of package testapi, and of the deprecated names that have its mode. It leaves out
// deprecated declarations, and the arguments of testhooks.Or, which keeps them working.
func testModeUses(file *ast.File) (uses []*ast.SelectorExpr) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.Field:
			return !strings.Contains(n.Doc.Text(), "Deprecated:")
		case *ast.FuncDecl:
			return !strings.Contains(n.Doc.Text(), "Deprecated:")
		case *ast.CallExpr:
			f, ok := n.Fun.(*ast.SelectorExpr)
			return !ok || qualifier(f) != "testhooks" || f.Sel.Name != "Or"
		case *ast.SelectorExpr:
			from, name := qualifier(n), n.Sel.Name
			if from == "testapi" || name == "Test" || name == "TestMode" || from == "outbound" && name == "Faults" {
				uses = append(uses, n)
			}
		}
		return true
	})
	return uses
}

// qualifier returns the name before the dot, or "" if that is a longer expression.
func qualifier(e *ast.SelectorExpr) string {
	if name, ok := e.X.(*ast.Ident); ok {
		return name.Name
	}
	return ""
}

func TestTestModeUses(t *testing.T) {
	for source, want := range map[string]int{
		"type O struct{ Test *testapi.Mode }":                         1,
		"type O struct{\n// Deprecated: no.\nTest *testapi.Mode\n}":   0,
		"// Deprecated: no.\nfunc F() *testapi.Mode {return r.Test}":  0,
		"func f() { o.Hooks = testhooks.Or(o.Hooks, o.Test) }":        0,
		"func f() { b.o.Test.Now(); rules.TestMode(); o.Hooks.Now()}": 2,
		"func f() { outbound.Faults(nil, testapi.Site{}) }":           2,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p\n"+source, parser.ParseComments)
		require.NoError(t, err)
		require.Len(t, testModeUses(file), want, source)
	}
}
