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

// testModeUses returns the uses of testapi.Mode.
func testModeUses(file *ast.File) (uses []*ast.SelectorExpr) {
	for node := range ast.Preorder(file) {
		if use, ok := node.(*ast.SelectorExpr); ok && selector(use) == "testapi.Mode" {
			uses = append(uses, use)
		}
	}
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
		"type O struct{ Test *testapi.Mode }":                 1,
		"func f() testapi.Status { return o.Hooks.Status() }": 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p\n"+source, parser.ParseComments)
		require.NoError(t, err)
		require.Len(t, testModeUses(file), want, source)
	}
}
