//go:build linux

package goapi

import (
	"go/ast"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const runtimePath = module + "pkg/runtime"

// blocksAndDrivers returns the import paths of the building blocks and the drivers.
//
// A building block is a package directly in pkg/runtime that declares the type Block, and whose New the sidecar calls.
// A driver is a package in pkg/runtime that supplies a constructor to a call of Register in components or components/all.
func (l *loader) blocksAndDrivers() map[string]bool {
	found := make(map[string]bool)
	for _, file := range l.sources[runtimePath+"/sidecar"] {
		for _, call := range callsOf(file, "New") {
			for _, imported := range l.runtimePackagesIn(file, call.Fun) {
				p, err := l.Import(imported)
				require.NoError(l.t, err)
				if _, hasBlock := p.Scope().Lookup("Block").(*types.TypeName); hasBlock && path.Dir(imported) == runtimePath {
					found[imported] = true
				}
			}
		}
	}
	for _, file := range slices.Concat(l.sources[runtimePath+"/components"], l.sources[runtimePath+"/components/all"]) {
		for _, call := range callsOf(file, "Register") {
			for _, arg := range call.Args {
				for _, imported := range l.runtimePackagesIn(file, valueOf(file, arg)) {
					found[imported] = true
				}
			}
		}
	}
	return found
}

// callsOf returns the calls of the form x.name(...) in a file.
func callsOf(file *ast.File, name string) (calls []*ast.CallExpr) {
	for node := range ast.Preorder(file) {
		if call, ok := node.(*ast.CallExpr); ok {
			if f, ok := call.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == name {
				calls = append(calls, call)
			}
		}
	}
	return calls
}

// valueOf returns what the file assigns to a variable, or e itself if that is no such variable.
func valueOf(file *ast.File, e ast.Expr) ast.Expr {
	for node := range ast.Preorder(file) {
		if a, ok := node.(*ast.AssignStmt); ok && types.ExprString(a.Lhs[0]) == types.ExprString(e) {
			return a.Rhs[0]
		}
	}
	return e
}

// runtimePackagesIn returns the import paths of the packages in pkg/runtime that an expression of the file names.
func (l *loader) runtimePackagesIn(file *ast.File, e ast.Expr) (paths []string) {
	byName := make(map[string]string)
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		if !strings.HasPrefix(imported, runtimePath+"/") {
			continue
		}
		name := l.sources[imported][0].Name
		if spec.Name != nil {
			name = spec.Name
		}
		byName[name.Name] = imported
	}
	for node := range ast.Preorder(e) {
		if s, ok := node.(*ast.SelectorExpr); ok && byName[types.ExprString(s.X)] != "" {
			paths = append(paths, byName[types.ExprString(s.X)])
		}
	}
	return paths
}

func TestOnlyBlocksAndDriversMayBeNew(t *testing.T) {
	const (
		block       = "type Block struct{}\nfunc New() *Block { return nil }"
		constructor = "func New() any { return nil }"
	)
	imports := func(dirs ...string) (text string) {
		for _, dir := range dirs {
			text += `import "` + module + "pkg/" + dir + "\"\n"
		}
		return text
	}
	root := t.TempDir()
	write := func(sources map[string]string) (*types.Package, map[string]bool) {
		for dir, text := range sources {
			require.NoError(t, os.MkdirAll(filepath.Join(root, "pkg", dir), 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(root, "pkg", dir, "a.go"), []byte("package "+path.Base(dir)+"\n"+text), 0o600))
		}
		l := load(t, root)
		stub, _ := writeStub(l.publicPackages())
		return l.checkStub("stub", stub), l.blocksAndDrivers()
	}
	released, _ := write(map[string]string{"runtime/sidecar": "", "runtime/components": "", "runtime/components/all": ""})
	today, mayBeNew := write(map[string]string{
		"runtime/sidecar": imports("runtime/queue", "runtime/pool", "runtime/queue/nested") + "func f() { queue.New(); pool.New(); nested.New() }",
		"runtime/components": imports("runtime/queue", "runtime/queue/redis", "runtime/queue/tuning", "cli/remote") +
			`func f() { queue.Drivers.Register("queue.redis", wrap(redis.New)); queue.Drivers.Register("queue.remote", remote.New); tuning.New() }`,
		"runtime/components/all": `import ours "` + runtimePath + `/queue/sqs"` + "\n" + `func f() { factory := ours.New(); r.Register("queue.sqs", factory) }`,

		"runtime/queue":       block,
		"runtime/queue/redis": constructor,
		"runtime/queue/sqs":   constructor,

		"cli/remote":           constructor, // registered, but outside pkg/runtime
		"runtime/pool":         constructor, // created by the sidecar, but no block
		"runtime/queue/nested": block,       // not beside the other blocks
		"runtime/queue/tuning": constructor, // used by components, but not registered
		"runtime/unused":       block,       // not created by the sidecar
	})
	var rejected []string
	for _, problem := range problems(released, today, mayBeNew) {
		dir, _, _ := strings.Cut(problem, " is a new public package")
		rejected = append(rejected, dir)
	}
	require.Equal(t, []string{"pkg/cli/remote", "pkg/runtime/pool", "pkg/runtime/queue/nested", "pkg/runtime/queue/tuning", "pkg/runtime/unused"}, rejected)
}
