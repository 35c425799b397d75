//go:build linux

package goapi

import (
	"errors"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/version"
	"github.com/hyperdapr/dapr/test/helpers/programs"
)

const module = "github.com/" + version.Owner + "/dapr/"

// public reports whether an import path names a package that the promise covers.
func public(path string) bool {
	return strings.HasPrefix(path, module+"pkg/") && !strings.Contains(path+"/", "/internal/")
}

// archives has the files of compiled packages by import path. The loaders share it, because each "go list" reads the
// whole module graph. So their tests must not run in parallel.
var archives = make(map[string]string)

// loader checks the declarations of this module's source, without compiling it. The types of all other
// packages come from the build cache, in the versions of today's go.mod.
type loader struct {
	t        *testing.T
	fset     *token.FileSet
	sources  map[string][]*ast.File // by import path
	checked  map[string]*types.Package
	external map[string]bool // the import paths of other modules that the loader needs
	compiled types.Importer
}

// load reads the public packages below root as they are on Linux, and those of the module that they import.
func load(t *testing.T, root string) *loader {
	t.Helper()
	l := &loader{t: t, fset: token.NewFileSet(), sources: map[string][]*ast.File{}, checked: map[string]*types.Package{}, external: map[string]bool{}}
	l.compiled = importer.ForCompiler(l.fset, "gc", func(path string) (io.ReadCloser, error) {
		if archives[path] == "" {
			l.external[path] = true
			l.findArchives()
		}
		return os.Open(archives[path])
	})
	require.NoError(t, fs.WalkDir(os.DirFS(root), "pkg", func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if d.Name() == "testdata" || d.Name() == "internal" {
			return fs.SkipDir
		}
		l.parse(root, module+name)
		return nil
	}))
	return l
}

func (l *loader) parse(root, path string) {
	dir, ours := strings.CutPrefix(path, module)
	if !ours {
		l.external[path] = true
	}
	if !ours || l.sources[path] != nil {
		return
	}
	platform := build.Default
	platform.GOARCH, platform.CgoEnabled = "amd64", false
	p, err := platform.ImportDir(filepath.Join(root, dir), 0)
	if _, empty := errors.AsType[*build.NoGoError](err); empty || p.IsCommand() {
		return
	}
	require.NoError(l.t, err)
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(l.fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		require.NoError(l.t, err)
		l.sources[path] = append(l.sources[path], file)
	}
	for _, imported := range p.Imports {
		l.parse(root, imported)
	}
}

// runGo uses the settings of the Makefile, so that Go has compiled the packages already.
func runGo(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command("go", args...)
	var stderr strings.Builder
	cmd.Env = append(os.Environ(), programs.Settings()...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "go %s: %s", args[0], &stderr)
	return string(out)
}

// findArchives adds the external packages that archives lacks, and those that they import.
func (l *loader) findArchives() {
	list := []string{"list", "-deps", "-export", "-f", "{{.ImportPath}}={{.Export}}"}
	for path := range l.external {
		if archives[path] == "" {
			list = append(list, path)
		}
	}
	for line := range strings.Lines(runGo(l.t, list...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), "=")
		archives[path] = file
	}
}

// Import implements types.Importer.
func (l *loader) Import(path string) (*types.Package, error) {
	if l.sources[path] == nil {
		return l.compiled.Import(path)
	}
	if l.checked[path] == nil {
		l.checked[path] = l.check(path, l.sources[path]...)
	}
	return l.checked[path], nil
}

func (l *loader) check(path string, files ...*ast.File) *types.Package {
	p, err := (&types.Config{Importer: l, IgnoreFuncBodies: true}).Check(path, l.fset, files, nil)
	require.NoError(l.t, err)
	return p
}

// publicPackages returns the public packages, sorted by their paths.
func (l *loader) publicPackages() (all []*types.Package) {
	for _, path := range slices.Sorted(maps.Keys(l.sources)) {
		if public(path) {
			p, err := l.Import(path)
			require.NoError(l.t, err)
			all = append(all, p)
		}
	}
	return all
}

// checkStub returns the types of a stub. The name is for error messages.
func (l *loader) checkStub(name, stub string) *types.Package {
	file, err := parser.ParseFile(l.fset, name, stub, parser.SkipObjectResolution)
	require.NoError(l.t, err)
	return l.check("api", file)
}
