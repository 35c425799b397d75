// Package house checks rules of docs/contributing/architecture.md and docs/contributing/development.md that
// linters do not check, such as which package may import which.
package house

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

const root = "../.."

// goPackage is a part of the output of "go list -json".
type goPackage struct {
	ImportPath   string
	Dir          string
	Name         string
	Imports      []string
	TestImports  []string
	XTestImports []string
}

// modulePath returns the module path in go.mod.
var modulePath = sync.OnceValue(func() string {
	mod, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		panic(err)
	}
	first, _, _ := bytes.Cut(mod, []byte("\n"))
	return strings.TrimSpace(strings.TrimPrefix(string(first), "module "))
})

var modulePackages = sync.OnceValues(func() ([]goPackage, error) {
	out, err := goList("-e", "-json=ImportPath,Dir,Name,Imports,TestImports,XTestImports", "./...")
	if err != nil {
		return nil, err
	}
	var all []goPackage
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p goPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
})

// packages returns all packages of the module.
func packages(t *testing.T) []goPackage {
	t.Helper()
	all, err := modulePackages()
	require.NoError(t, err)
	require.NotEmpty(t, all)
	return all
}

// linkedPackage is a package that a program links. Module is nil for the standard library.
type linkedPackage struct {
	Module        *struct{ Path string }
	Imports, Deps []string
}

var linkedPackages = sync.OnceValues(func() (map[string]linkedPackage, error) {
	out, err := goList("-deps", "-json=ImportPath,Module,Imports,Deps", "./cmd/...")
	all := make(map[string]linkedPackage)
	for dec := json.NewDecoder(bytes.NewReader(out)); err == nil && dec.More(); {
		var p struct {
			ImportPath string
			linkedPackage
		}
		err = dec.Decode(&p)
		all[p.ImportPath] = p.linkedPackage
	}
	return all, err
})

// linked returns all packages of the programs, by their import paths.
func linked(t *testing.T) map[string]linkedPackage {
	t.Helper()
	all, err := linkedPackages()
	require.NoError(t, err)
	return all
}

// depsOf returns all that the package in a directory of the module imports, also indirectly.
func depsOf(t *testing.T, dir string) []string {
	t.Helper()
	deps := linked(t)[modulePath()+"/"+dir].Deps
	require.NotEmpty(t, deps, dir)
	return deps
}

func goList(args ...string) ([]byte, error) {
	cmd := exec.Command("go", append([]string{"list", "-buildvcs=false"}, args...)...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), "GOGC=400") // it would spend a third of its time on its garbage
	out, err := cmd.Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return nil, errors.New("go list " + strings.Join(args, " ") + ": " + string(exit.Stderr))
	}
	return out, err
}

// parsed has the files that sources has read, by their paths. The tests run one after another, and change no file.
var parsed = struct {
	fset  *token.FileSet
	files map[string]*ast.File
}{token.NewFileSet(), make(map[string]*ast.File)}

// sources calls visit for every Go file of the module, for all platforms.
func sources(t *testing.T, visit func(path string, fset *token.FileSet, file *ast.File)) {
	t.Helper()
	walk(t, func(path string) {
		if filepath.Ext(path) != ".go" {
			return
		}
		if parsed.files[path] == nil {
			file, err := parser.ParseFile(parsed.fset, filepath.Join(root, path), nil, parser.ParseComments|parser.SkipObjectResolution)
			require.NoError(t, err)
			parsed.files[path] = file
		}
		visit(path, parsed.fset, parsed.files[path])
	})
}

// walk calls visit with the slash-separated path of every file of the module. It skips
// ignored files and nested modules.
func walk(t *testing.T, visit func(path string)) {
	t.Helper()
	skipped := []string{".git", ".cache", "bin", "dist", "node_modules", "testdata", "_templates"}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case !d.IsDir():
			rel, err := filepath.Rel(root, path)
			visit(filepath.ToSlash(rel))
			return err
		case slices.Contains(skipped, d.Name()):
			return fs.SkipDir
		case path != root && exists(filepath.Join(path, "go.mod")):
			return fs.SkipDir
		}
		return nil
	})
	require.NoError(t, err)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
