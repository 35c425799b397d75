package engine_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// throughAPart matches a field of another part of an instance, or of the engine. The code calls a mutableState d.
var throughAPart = regexp.MustCompile(`\.(engine|turns|committer|outbox|data|mailbox|troubles)\.|^d\.`)

// The parts are in one package, so the compiler cannot check this.
func TestNoPartWritesTheFieldsOfAnother(t *testing.T) {
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	files := token.NewFileSet()
	checked := 0
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(files, name, nil, 0)
		require.NoError(t, err)
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if !ok || !hasParts(function) {
				continue
			}
			ast.Inspect(function, func(node ast.Node) bool {
				for _, target := range writtenBy(node) {
					checked++
					assert.NotRegexp(t, throughAPart, types.ExprString(target), "%s: call a method of that part", files.Position(target.Pos()))
				}
				return true
			})
		}
	}
	require.Greater(t, checked, 100)
}

// hasParts leaves out the methods that call their own receiver d, and the functions whose d is a decision.
func hasParts(f *ast.FuncDecl) bool {
	receiverIsD := f.Recv != nil && len(f.Recv.List[0].Names) == 1 && f.Recv.List[0].Names[0].Name == "d"
	return !receiverIsD && f.Name.Name != "handleResponse" && f.Name.Name != "carryOut"
}

func writtenBy(node ast.Node) []ast.Expr {
	switch n := node.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.CallExpr:
		if name := types.ExprString(n.Fun); name == "delete" || name == "clear" {
			return n.Args[:1]
		}
	}
	return nil
}
