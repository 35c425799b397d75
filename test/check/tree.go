package main

import (
	"errors"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/modfile"
	"sigs.k8s.io/yaml"
)

// tree describes the repository. All paths are relative to its root.
type tree struct {
	module   string
	packages map[string]*goPackage // by directory
	exists   map[string]bool       // the files
}

// goPackage is a directory with Go files. Its lists count the files of all platforms.
type goPackage struct {
	// imports are the directories of the packages that the code uses, testImports those that the tests use.
	// A program that a test builds, such as "./cmd/daprd", counts as an import.
	imports, testImports []string
	// reads are the files, directories and patterns that the tests name by a path that begins with "../".
	reads []string
	// tested and linted say whether "go test" finds a test file, and whether the linters find any file.
	tested, linted bool
	// hasTests is also true if all tests have a build tag.
	hasTests bool
}

// readTree parses the Go files among the files. Unlike "go list", it sees the paths in tests, and does not
// load the dependencies.
func readTree(root fs.FS, files []string) (*tree, error) {
	mod, err := fs.ReadFile(root, "go.mod")
	if err != nil {
		return nil, err
	}
	module := modfile.ModulePath(mod)
	forTests := build.Default
	forTests.JoinPath = path.Join
	forTests.OpenFile = func(name string) (io.ReadCloser, error) { return root.Open(name) }
	forLinters := forTests
	if forLinters.BuildTags, err = linterTags(root); err != nil {
		return nil, err
	}
	var otherModules []string
	for _, file := range files {
		if strings.HasSuffix(file, "/go.mod") {
			otherModules = append(otherModules, path.Dir(file))
		}
	}
	t := &tree{module: module, packages: make(map[string]*goPackage), exists: make(map[string]bool)}
	for _, file := range files {
		if _, err := fs.Stat(root, file); errors.Is(err, fs.ErrNotExist) {
			continue // git lists a deleted file until the deletion is staged
		}
		t.exists[file] = true
		if path.Ext(file) != ".go" || isTestdata(file) || isTemplate(file) || matchesAny(otherModules, file) {
			continue
		}
		source, err := fs.ReadFile(root, file)
		if err != nil {
			return nil, err
		}
		syntax, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		dir, name := path.Dir(file), path.Base(file)
		if t.packages[dir] == nil {
			t.packages[dir] = &goPackage{}
		}
		p := t.packages[dir]
		p.add(module, file, syntax)
		tested, err1 := forTests.MatchFile(dir, name)
		linted, err2 := forLinters.MatchFile(dir, name)
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		p.tested, p.linted = p.tested || tested && isTest(file), p.linted || linted
		p.hasTests = p.hasTests || isTest(file)
	}
	return t, nil
}

func linterTags(root fs.FS) ([]string, error) {
	text, err := fs.ReadFile(root, linterConfig)
	if err != nil {
		return nil, err
	}
	var config struct {
		Run struct {
			Tags []string `json:"build-tags"`
		} `json:"run"`
	}
	err = yaml.Unmarshal(text, &config)
	return config.Run.Tags, err
}

func (p *goPackage) add(module, file string, syntax *ast.File) {
	imports := &p.imports
	if isTest(file) {
		imports = &p.testImports
	}
	for _, spec := range syntax.Imports {
		if dir, ours := strings.CutPrefix(unquote(spec.Path), module+"/"); ours {
			*imports = append(*imports, dir)
		}
	}
	if !isTest(file) {
		return
	}
	for node := range ast.Preorder(syntax) {
		literal, ok := node.(*ast.BasicLit)
		if !ok {
			continue
		}
		switch text := unquote(literal); {
		case strings.HasPrefix(text, "./") && strings.HasPrefix(file, "test/"):
			p.testImports = append(p.testImports, path.Clean(text))
		case strings.HasPrefix(text, "../"):
			// A directory above the test is where it looks for something else, or it is bad input for the test.
			if target := path.Join(path.Dir(file), text); target != "." && !matches(target, file) {
				p.reads = append(p.reads, target)
			}
		}
	}
}

// unquote returns "" for a number.
func unquote(literal *ast.BasicLit) string {
	text, _ := strconv.Unquote(literal.Value)
	return text
}

func isTest(file string) bool     { return strings.HasSuffix(file, "_test.go") }
func isTestdata(file string) bool { return strings.Contains(file, "/testdata/") }

// isTemplate reports whether a file belongs to a project of "dapr new", whose Go files are data of this module.
func isTemplate(file string) bool { return strings.Contains(file, "/_templates/") }

// matches reports whether the pattern matches the file or names a directory above it.
func matches(pattern, file string) bool {
	matched, _ := path.Match(pattern, file) // a malformed pattern matches nothing
	return matched || strings.HasPrefix(file, pattern+"/")
}

func matchesAny(patterns []string, file string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, file) })
}
