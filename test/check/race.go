package main

import (
	"runtime"

	"github.com/hyperdapr/dapr/test/helpers/programs"
)

// costlyLibraries begin the import paths of Helm and of the SDKs of AWS and Google. The race detector needs a second
// build of all dependencies. That of daprd and controlplane has none of these, and each would add minutes.
var costlyLibraries = []string{"helm.sh/", "github.com/aws/", "cloud.google.com/"}

// splitByRace returns the packages whose tests have the race detector and the others, both in the order of dirs.
func splitByRace(imported imports, dirs []string) (raced, plain []string) {
	for _, dir := range dirs {
		rule := suites[suiteOf(dir)].race
		if rule == always || rule == unlessCostly && !imported.library(dir, costlyLibraries) {
			raced = append(raced, dir)
		} else {
			plain = append(plain, dir)
		}
	}
	return raced, plain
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
