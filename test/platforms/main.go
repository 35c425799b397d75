// Command platforms vets all packages for other platforms than the one of this machine:
//
//	go run ./test/platforms windows/amd64 darwin/arm64
//
// "GOOS=windows go vet" finds the same mistakes, but first compiles all dependencies for
// windows, which takes several minutes. This command only reads their declarations.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	failed := false
	for _, platform := range os.Args[1:] {
		if err := check(".", platform, os.Stdout); err != nil {
			fmt.Fprintf(os.Stderr, "platforms: %s: %v\n", platform, err)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

// listed is a part of the output of "go list -json".
type listed struct {
	ImportPath, Dir, Name string
	GoFiles               []string
	ImportMap             map[string]string
	Module                *struct {
		Main      bool
		GoVersion string
	}
}

// check vets the packages of the module in the directory.
func check(dir, platform string, out io.Writer) error {
	goos, goarch, _ := strings.Cut(platform, "/")
	all, err := list(dir, goos, goarch)
	if err != nil {
		return err
	}
	p := program{
		fset: token.NewFileSet(), sizes: types.SizesFor("gc", goarch),
		types: map[string]*types.Package{"unsafe": types.Unsafe}, own: make(map[string]*packages.Package),
	}
	var own []*packages.Package
	for _, l := range all {
		if l.ImportPath == "unsafe" || strings.HasSuffix(l.ImportPath, ".test") {
			continue
		}
		checked, err := p.add(l)
		if err != nil {
			return err
		}
		if checked != nil {
			own = append(own, checked)
		}
	}
	graph, err := checker.Analyze(vet.Suite, own, nil)
	if err != nil {
		return err
	}
	found := 0
	for _, action := range graph.Roots {
		if action.Err != nil {
			return action.Err
		}
		found += len(action.Diagnostics)
	}
	fmt.Fprintf(out, "%s: %d packages\n", platform, len(own))
	if found > 0 {
		return errors.Join(graph.PrintText(out, 0), fmt.Errorf("%d mistakes", found))
	}
	return nil
}

// list returns all packages, their tests and their dependencies. Dependencies come first.
func list(dir, goos, goarch string) ([]listed, error) {
	cmd := exec.Command("go", "list", "-deps", "-test", "-json=ImportPath,Dir,Name,GoFiles,ImportMap,Module", "./...")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	var all []listed
	for decoder := json.NewDecoder(output); ; {
		var l listed
		err := decoder.Decode(&l)
		if errors.Is(err, io.EOF) {
			return all, cmd.Wait()
		}
		if err != nil {
			return nil, errors.Join(err, cmd.Wait())
		}
		all = append(all, l)
	}
}

// program contains the packages that were checked so far.
type program struct {
	fset  *token.FileSet
	sizes types.Sizes
	types map[string]*types.Package
	own   map[string]*packages.Package
}

// add checks the types of a package. It ignores the function bodies of dependencies, for which
// it returns nil.
func (p *program) add(l listed) (*packages.Package, error) {
	own := l.Module != nil && l.Module.Main
	mode := parser.SkipObjectResolution
	if own {
		mode |= parser.ParseComments
	}
	var files []*ast.File
	for _, name := range l.GoFiles {
		file, err := parser.ParseFile(p.fset, filepath.Join(l.Dir, name), nil, mode)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	var mistakes []error
	config := types.Config{
		Importer: imports{p, l.ImportMap}, IgnoreFuncBodies: !own, Sizes: p.sizes, FakeImportC: true,
		Error: func(err error) { mistakes = append(mistakes, err) },
	}
	if l.Module != nil && l.Module.GoVersion != "" {
		config.GoVersion = "go" + l.Module.GoVersion
	}
	path, _, _ := strings.Cut(l.ImportPath, " ") // without the name of the test
	var info *types.Info
	if own {
		info = &types.Info{
			Types: make(map[ast.Expr]types.TypeAndValue), Instances: make(map[*ast.Ident]types.Instance),
			Defs: make(map[*ast.Ident]types.Object), Uses: make(map[*ast.Ident]types.Object),
			Implicits: make(map[ast.Node]types.Object), Selections: make(map[*ast.SelectorExpr]*types.Selection),
			Scopes: make(map[ast.Node]*types.Scope), FileVersions: make(map[*ast.File]string),
		}
	}
	checked, _ := config.Check(path, p.fset, files, info) // config.Error has received the errors
	p.types[l.ImportPath] = checked
	if !own {
		return nil, nil //nolint:nilnil // documented above
	}
	result := &packages.Package{
		ID: l.ImportPath, Name: l.Name, PkgPath: path, Fset: p.fset, Syntax: files, Types: checked, TypesInfo: info,
		TypesSizes: p.sizes, Imports: make(map[string]*packages.Package),
		Module: &packages.Module{Main: true, GoVersion: l.Module.GoVersion},
	}
	for _, imported := range checked.Imports() {
		if dependency := p.own[imported.Path()]; dependency != nil {
			result.Imports[imported.Path()] = dependency
		}
	}
	p.own[l.ImportPath] = result
	return result, errors.Join(mistakes...)
}

// imports finds the imported packages of one package. The map has the names of packages that
// were compiled for a test.
type imports struct {
	program *program
	names   map[string]string
}

// Import implements types.Importer.
func (i imports) Import(path string) (*types.Package, error) {
	if name, ok := i.names[path]; ok {
		path = name
	}
	if found := i.program.types[path]; found != nil {
		return found, nil
	}
	return nil, fmt.Errorf("package %s is missing", path)
}
