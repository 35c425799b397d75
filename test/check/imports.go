package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// imports has all packages that a program or the tests of a package import, directly or not. The keys are directories,
// with ".test" appended for tests.
type imports struct {
	module string
	of     map[string][]string
}

// listImports lists the imports of the tests in dirs, and those of the product's programs.
func listImports(root, module string, dirs []string) (imports, error) {
	args := []string{"list", "-buildvcs=false", "-test", "-f", "{{if not .ForTest}}{{.ImportPath}}{{range .Deps}} {{.}}{{end}}{{end}}", "./cmd/..."}
	list := exec.Command("go", append(args, relative(dirs)...)...)
	list.Dir, list.Stderr = root, os.Stderr
	out, err := list.Output()
	if err != nil {
		return imports{}, fmt.Errorf("list the imports of the tests: %w", err)
	}
	i := imports{module: module, of: make(map[string][]string)}
	for line := range strings.Lines(string(out)) {
		importPath, deps, _ := strings.Cut(line, " ")
		i.of[strings.TrimPrefix(importPath, module+"/")] = strings.Fields(deps)
	}
	return i, nil
}

// library reports whether the tests in dir import a package whose path begins with one of the prefixes.
func (i imports) library(dir string, prefixes []string) bool {
	return slices.ContainsFunc(i.of[dir+".test"], func(importPath string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(importPath, prefix) })
	})
}

// daprdAll reports whether the tests in dir import a package of ours that only daprd-all links.
func (i imports) daprdAll(dir string) bool {
	return slices.ContainsFunc(i.of[dir+".test"], func(importPath string) bool {
		links := func(program string) bool { return slices.Contains(i.of["cmd/"+program], importPath) }
		return strings.HasPrefix(importPath, i.module+"/") && links("daprd-all") && !slices.ContainsFunc([]string{"dapr", "daprd", "controlplane"}, links)
	})
}
