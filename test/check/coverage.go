package main

import (
	"cmp"
	"errors"
	"fmt"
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
)

const (
	coverageDir = ".cache/coverage"
	// listedFunctions is how many of the functions that nothing reaches are printed.
	listedFunctions = 20
)

// runCoverage runs the first tier or both, and reports what the tests and the programs that they start have reached
// together. It also reports after failed tests.
func runCoverage(t *tree, firstOnly bool) error {
	dir, err := filepath.Abs(coverageDir)
	if err != nil {
		return err
	}
	ofTests, ofPrograms := filepath.Join(dir, "tests"), filepath.Join(dir, "programs")
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(ofTests, 0o755), os.MkdirAll(ofPrograms, 0o755)); err != nil {
		return err
	}
	dirs, env, needs := t.selectTiers(firstOnly)
	if err := command(nil, ".ci/deps", needs...); err != nil {
		return err
	}
	v := withoutRace(dirs, plainPrograms, env)
	v.flags = []string{"-covermode=atomic", "-coverpkg=./cmd/...,./pkg/...", "-ldflags=-s -w -X '" + t.module + "/test/helpers/coverflush.directory=" + ofPrograms + "'"}
	v.testArgs = []string{"-args", "-test.gocoverdir=" + ofTests}
	if err := v.buildCovered(); err != nil {
		return err
	}
	return errors.Join(v.test(), writeCoverage(t.module, ofTests+","+ofPrograms))
}

// buildCovered gives counters only to the product's programs, which import coverflush.
func (v variant) buildCovered() error {
	var product, apps []string
	for _, program := range v.programs {
		if strings.HasPrefix(program, "./cmd/") {
			product = append(product, program)
		} else {
			apps = append(apps, program)
		}
	}
	return errors.Join(
		v.goCommand("build", product, "-tags=coverage,grpcnotrace,disable_grpc_modules", "-o", v.directory()),
		withoutRace(nil, nil, v.env).goCommand("build", apps, "-o", v.directory()),
	)
}

func writeCoverage(module, counters string) error {
	profile, page := filepath.Join(coverageDir, "profile.txt"), filepath.Join(coverageDir, "index.html")
	if err := command(nil, "go", "tool", "covdata", "textfmt", "-i", counters, "-o", profile); err != nil {
		return err
	}
	if err := command(nil, "go", "tool", "cover", "-html", profile, "-o", page); err != nil {
		return err
	}
	byFunction := exec.Command("go", "tool", "cover", "-func", profile)
	byFunction.Stderr = os.Stderr
	listing, err := byFunction.Output()
	if err != nil {
		return fmt.Errorf("go tool cover: %w", err)
	}
	fmt.Println(page, "shows each line.")
	return printUnreached(os.Stdout, os.DirFS("."), strings.ReplaceAll(string(listing), module+"/", ""))
}

type function struct {
	position, name string
	lines          int
}

// printUnreached summarizes the output of "go tool cover -func", whose lines are such as "pkg/a/b.go:12: Open 0.0%".
func printUnreached(out io.Writer, root fs.FS, listing string) error {
	var unreached []function
	for line := range strings.Lines(listing) {
		switch fields := strings.Fields(line); {
		case len(fields) != 3:
			return fmt.Errorf("go tool cover has printed the unknown line %q", line)
		case fields[0] == "total:":
			fmt.Fprintf(out, "Tests and processes reach %s of the statements.\n", fields[2])
		case fields[2] == "0.0%":
			position := strings.TrimSuffix(fields[0], ":")
			lines, err := linesAt(root, position)
			if err != nil {
				return err
			}
			if lines > 0 {
				unreached = append(unreached, function{position, fields[1], lines})
			}
		}
	}
	slices.SortStableFunc(unreached, func(a, b function) int { return cmp.Compare(b.lines, a.lines) })
	fmt.Fprintf(out, "Functions that nothing reaches: %d. The largest, in lines:\n", len(unreached))
	for _, f := range unreached[:min(len(unreached), listedFunctions)] {
		fmt.Fprintf(out, "%5d  %s %s\n", f.lines, f.position, f.name)
	}
	return nil
}

// linesAt returns the length of the function that begins at FILE:LINE, or 0 if it is generated or empty.
func linesAt(root fs.FS, position string) (int, error) {
	name, _, _ := strings.Cut(position, ":")
	source, err := fs.ReadFile(root, name)
	if err != nil {
		return 0, err
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.ParseComments)
	if err != nil || ast.IsGenerated(file) {
		return 0, err
	}
	for _, declaration := range file.Decls {
		first := files.Position(declaration.Pos()).Line
		if f, ok := declaration.(*ast.FuncDecl); ok && position == fmt.Sprint(name, ":", first) && len(f.Body.List) > 0 {
			return files.Position(f.End()).Line - first + 1, nil
		}
	}
	return 0, nil
}
