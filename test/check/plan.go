package main

import (
	"maps"
	"path"
	"slices"
)

const (
	linterConfig = ".golangci.yml"
	// house tests the rules of the code, so every change concerns it.
	house = "test/house"
	// allDrivers takes half a minute to link.
	allDrivers = "pkg/drivers/all"
)

// moreReads lists what tests read by paths that they compute.
var moreReads = map[string][]string{
	"docs/gen":        {"docs/reference"},
	"test/dotnet":     {"test/dotnet/shop"},
	"test/java":       {"test/java/shop", "test/java/tests", "test/helpers/javaapp/pom.xml"},
	"test/dashboard":  {"samples/checkout", "test/dashboard/stories"},
	"test/starter":    {"pkg/cli/starter/_templates", "pkg/cli/daprtest/testsetup/files"},
	"test/production": {"samples"},
	"test/docs":       {"*.md", "docs/*.md", "docs/*/*.md", "docs/*.svg", "docs/*.png", "docs/session.txt", "samples", "test/*/README.md", "test/java/shop", "test/java/tests", "pkg/cli/starter/_templates"},
}

// targetInputs lists, for the targets of make in suites, the files and directories that concern them besides their own package.
var targetInputs = map[string][]string{
	"test-kubernetes":  {"cmd", "embed", "pkg", "go.mod", "samples/hello", "test/cluster", "test/helpers/keda", "test/helpers/netpolicy"},
	"test-regressions": {"cmd", "pkg/controlplane", "pkg/sidecar", "pkg/drivers", "pkg/blocks", "pkg/runtime", "pkg/history", "pkg/protocol", "go.mod"},
	"test-release":     {"cmd", "embed", "pkg", "go.mod", "install", "Makefile"},
	"test-site":        {"docs", "README.md"},
}

// plan says what to check. The lists are sorted.
type plan struct {
	// full are the packages whose own files have changed, or files that their tests read.
	full []string
	// short are the packages that import a changed one, directly or not. They are tested with -short.
	short []string
	// left are like short, but too slow: they start programs or servers, or link all drivers.
	left []string
	// lint includes the packages in left, so that they are known to compile.
	lint    []string
	scripts []string
	// targets are the targets of make for the affected tests that have a build tag.
	targets []string
}

func (t *tree) plan(changed []string) plan {
	var p plan
	// own has the packages with a changed file, code those in which importers can see the change.
	own, code := make(map[string]bool), make(map[string]bool)
	for _, file := range changed {
		if t.exists[file] && (path.Ext(file) == ".sh" || matches(".ci", file)) {
			p.scripts = append(p.scripts, file)
		}
		dir := t.owner(file)
		own[dir] = true
		if !isTest(file) && !isTestdata(file) {
			code[dir] = true // also for a file that is not Go: the package may embed it
		}
	}
	slices.Sort(p.scripts)
	modules := slices.Contains(changed, "go.mod") || slices.Contains(changed, "go.sum")
	affected, linksAll := t.importers(code), t.importers(map[string]bool{allDrivers: true})
	for _, dir := range slices.Sorted(maps.Keys(t.packages)) {
		pkg := t.packages[dir]
		uses := func(set map[string]bool) bool { return set[dir] || containsAny(set, pkg.testImports) }
		depends := modules || uses(affected)
		if pkg.linted && (own[dir] || depends || slices.Contains(changed, linterConfig)) {
			p.lint = append(p.lint, dir)
		}
		reads := slices.Concat(pkg.reads, moreReads[dir])
		switch {
		case !pkg.tested:
		case own[dir] || slices.ContainsFunc(changed, func(file string) bool { return matchesAny(reads, file) }):
			p.full = append(p.full, dir)
		case dir == house:
			p.short = append(p.short, dir)
		case !depends:
		case matches("test", dir) || uses(linksAll):
			p.left = append(p.left, dir)
		default:
			p.short = append(p.short, dir)
		}
	}
	p.targets = affectedTargets(changed)
	return p
}

func affectedTargets(changed []string) (targets []string) {
	for _, s := range suites {
		affects := func(file string) bool {
			return matches(s.dir, file) || !isTest(file) && !isTestdata(file) && matchesAny(targetInputs[s.target], file)
		}
		if s.target != "" && slices.ContainsFunc(changed, affects) {
			targets = append(targets, s.target)
		}
	}
	slices.Sort(targets)
	return targets
}

// owner returns the directory of the package to which a file belongs, or "." if there is none.
func (t *tree) owner(file string) string {
	dir := path.Dir(file)
	if path.Ext(file) == ".go" && !isTestdata(file) && !isTemplate(file) {
		return dir // even if the package is deleted: its importers must be checked
	}
	for dir != "." && t.packages[dir] == nil {
		dir = path.Dir(dir)
	}
	return dir
}

// importers returns the packages, and all whose code imports one of them, directly or not.
func (t *tree) importers(packages map[string]bool) map[string]bool {
	found := maps.Clone(packages)
	for count := 0; count != len(found); {
		count = len(found)
		for dir, p := range t.packages {
			if containsAny(found, p.imports) {
				found[dir] = true
			}
		}
	}
	return found
}

func containsAny(set map[string]bool, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return set[dir] })
}
