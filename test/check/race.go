package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/test/programs"
)

// costlyLibraries begin the import paths of Helm and of the SDKs of AWS and Google. The race detector needs a second
// build of all dependencies. That of daprd and controlplane has none of these, and each would add minutes.
var costlyLibraries = []string{"helm.sh/", "github.com/aws/", "cloud.google.com/"}

// splitByRace returns the packages whose tests have the race detector and the others, both in the order of dirs.
func splitByRace(root, module string, dirs []string) (raced, plain []string, err error) {
	list := exec.Command("go", append([]string{"list", "-buildvcs=false", "-test", "-f", "{{.ImportPath}}{{range .Deps}} {{.}}{{end}}"}, relative(dirs)...)...)
	list.Dir, list.Stderr = root, os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, nil, fmt.Errorf("list the imports of the tests: %w", err)
	}
	costly := make(map[string]bool)
	for line := range strings.Lines(string(out)) {
		importPath, deps, _ := strings.Cut(line, " ")
		costly[importPath] = slices.ContainsFunc(strings.Fields(deps), isCostly)
	}
	for _, dir := range dirs {
		rule := suites[suiteOf(dir)].race
		if rule == always || rule == unlessCostly && !costly[module+"/"+dir+".test"] {
			raced = append(raced, dir)
		} else {
			plain = append(plain, dir)
		}
	}
	return raced, plain, nil
}

func isCostly(importPath string) bool {
	return slices.ContainsFunc(costlyLibraries, func(prefix string) bool { return strings.HasPrefix(importPath, prefix) })
}

// raceSettings returns the variables and the flags of the go command for the cheapest build with the race detector.
func raceSettings() (env, flags []string) {
	goFlags := programs.GoFlags
	// Large libraries in which the tests spend little time compile a third faster without inlining.
	for _, pattern := range []string{"k8s.io/...", "github.com/aws/...", "github.com/google/gnostic-models/...", "github.com/redis/rueidis/...", "github.com/twmb/..."} {
		goFlags += ` "-gcflags=` + pattern + `=-dwarf=false -l"`
	}
	// SQLite is translated C, whose memory lies outside Go's heap. The detector cannot watch it, and would only make it slow.
	for _, pattern := range []string{"modernc.org/libc", "modernc.org/sqlite/lib"} {
		goFlags += ` "-gcflags=` + pattern + `=-dwarf=false -race=false"`
	}
	flags = []string{"-race"}
	if runtime.GOOS == "linux" { // by default, Go would use the linker of the C compiler, which is slower
		flags = append(flags, "-ldflags=-s -w -linkmode=internal")
	}
	// By default, each program sleeps for a second before it exits: every package, and every copy of itself that a test starts.
	return []string{"CGO_ENABLED=1", "GOFLAGS=" + goFlags, "GORACE=atexit_sleep_ms=0"}, flags
}
