package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// The programs that tests start. They are linked before the tests run, and test/helpers/programs looks for them in .cache/programs.
var (
	corePrograms  = []string{"./cmd/dapr", "./cmd/daprd", "./cmd/controlplane", "./test/e2e/testapp", "./test/sdks/orders", "./test/helpers/flows/worker"}
	plainPrograms = append([]string{"./cmd/daprd-all"}, corePrograms...)
	racedPrograms = []string{"./cmd/daprd", "./cmd/controlplane"}
)

// lessGC makes the compiler and the linker faster: they collect their garbage only near a limit.
const lessGC = "-toolexec=env GOGC=off GOMEMLIMIT=3GiB"

// packageTimeout ends a package that hangs. With both tiers, test/daprd takes over 20 minutes on 2 cores.
const packageTimeout = "-timeout=40m"

// checkTiers returns an error for each package with tests that is in neither tier.
func (t *tree) checkTiers() error {
	var all []error
	for _, dir := range slices.Sorted(maps.Keys(t.packages)) {
		if t.packages[dir].hasTests && suiteOf(dir) < 0 {
			all = append(all, fmt.Errorf("the tests of %s are in neither tier: add the package to test/check/suites.go", dir))
		}
	}
	return errors.Join(all...)
}

// testsOf returns the packages of the first tier, or of both, that have tests without a build tag, in the order of suites.
func (t *tree) testsOf(firstOnly bool) []string {
	var dirs []string
	for dir, p := range t.packages {
		if p.tested && (!firstOnly || !suites[suiteOf(dir)].second) {
			dirs = append(dirs, dir)
		}
	}
	slices.SortFunc(dirs, func(a, b string) int { return cmp.Or(cmp.Compare(suiteOf(a), suiteOf(b)), cmp.Compare(a, b)) })
	return dirs
}

// splitByCore returns the packages of the first tier that are in its core and the others, both in the order of dirs.
func splitByCore(imported imports, dirs []string) (core, others []string) {
	for _, dir := range dirs {
		if suites[suiteOf(dir)].full == "" && !imported.daprdAll(dir) {
			core = append(core, dir)
		} else {
			others = append(others, dir)
		}
	}
	return core, others
}

// runCore runs the core of the first tier, which needs little more than the packages that "make demo" compiles.
func runCore(t *tree) error {
	dirs := t.testsOf(true)
	imported, err := listImports(".", t.module, dirs)
	if err != nil {
		return err
	}
	core, others := splitByCore(imported, dirs)
	fmt.Printf("compiling the tests of %d packages\n", len(core))
	err = run(needsOf(nil), false, withoutRace(core, corePrograms, []string{prebuilt(corePrograms), tier.CoreOnly}))
	return errors.Join(err, printFull(os.Stdout, others))
}

// selectTiers returns the packages of the first tier or of both, their variables, and their groups of .ci/deps.
func (t *tree) selectTiers(firstOnly bool) (dirs, env, needs []string) {
	dirs = t.testsOf(firstOnly)
	if firstOnly {
		return dirs, []string{prebuilt(plainPrograms), tier.FirstOnly}, needsOf(nil)
	}
	return dirs, []string{prebuilt(plainPrograms)}, needsOf(dirs)
}

// runTiers runs the whole first tier, or both tiers, with the race detector.
func runTiers(t *tree, firstOnly, compileOnly bool) error {
	dirs, env, needs := t.selectTiers(firstOnly)
	imported, err := listImports(".", t.module, dirs)
	if err != nil {
		return err
	}
	raced, plain := splitByRace(imported, dirs)
	raceEnv, raceFlags := raceSettings()
	withRace := variant{kind: "race", env: append(raceEnv, env...), flags: raceFlags, programs: racedPrograms, tests: raced}
	fmt.Printf("compiling the tests of %d packages with the race detector, and of %d without it\n", len(raced), len(plain))
	err = run(needs, compileOnly, withRace, withoutRace(plain, plainPrograms, env))
	if firstOnly && !compileOnly {
		err = errors.Join(err, printLeft(os.Stdout))
	}
	return err
}

// run installs the groups of .ci/deps, and compiles and runs the tests.
func run(needs []string, compileOnly bool, variants ...variant) error {
	if err := command(nil, ".ci/deps", needs...); err != nil {
		return err
	}
	// Everything is compiled first, so that no test shares the cores with a compiler.
	for _, v := range variants {
		if err := v.compile(); err != nil {
			return err
		}
	}
	if compileOnly {
		return nil
	}
	var all []error
	for _, v := range variants {
		all = append(all, v.test())
	}
	return errors.Join(all...)
}

// prebuilt returns the variable that tells test/helpers/programs which programs are up to date.
func prebuilt(programs []string) string {
	return "PREBUILT_PROGRAMS=" + strings.Join(programs, " ")
}

func withoutRace(tests, programs, env []string) variant {
	return variant{kind: "plain", env: env, flags: []string{"-ldflags=-s -w"}, programs: programs, tests: tests}
}

// variant is a set of programs and tests that have the same settings.
type variant struct {
	// kind is the directory of the programs in .cache/programs.
	kind            string
	env, flags      []string
	programs, tests []string
	// testArgs follow the packages of "go test".
	testArgs []string
}

func (v variant) directory() string { return ".cache/programs/" + v.kind + "/" }

func (v variant) compile() error {
	// With -export, "go list" compiles and does not link. The empty template prints nothing.
	if err := v.goCommand("list", relative(v.tests), "-export", "-test", "-f={{/**/}}"); err != nil {
		return err
	}
	return v.goCommand("build", v.programs, "-o", v.directory())
}

func (v variant) test() error {
	// Many tests wait for timers and servers, so one more package runs at once than there are cores. "make lint" runs vet.
	return v.goCommand("test", append(relative(v.tests), v.testArgs...), "-vet=off", packageTimeout, "-p", strconv.Itoa(runtime.NumCPU()+1))
}

func (v variant) goCommand(verb string, packages []string, flags ...string) error {
	if err := command(v.env, "go", slices.Concat([]string{verb, lessGC, "-buildvcs=false"}, v.flags, flags, packages)...); err != nil {
		return fmt.Errorf("go %s (%s): %w", verb, v.kind, errors.Unwrap(err))
	}
	return nil
}

// command runs a program with further variables. Its output appears at once.
func command(env []string, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w", program, strings.Join(args, " "), err)
	}
	return nil
}

// printFull lists what the core leaves to the rest of the first tier.
func printFull(out io.Writer, dirs []string) error {
	fmt.Fprintln(out, `Left to "make test FULL=1": the race detector, more stories of test/e2e, the tests that start daprd-all, and these packages:`)
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, dir := range slices.Sorted(slices.Values(dirs)) {
		fmt.Fprintf(table, "  %s\t%s\n", dir, cmp.Or(suites[suiteOf(dir)].full, "has drivers of daprd-all"))
	}
	return table.Flush()
}

// printLeft lists what the first tier leaves to the second.
func printLeft(out io.Writer) error {
	fmt.Fprintln(out, `Left to "make test-all":`)
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, s := range slices.SortedFunc(slices.Values(suites), func(a, b suite) int { return cmp.Compare(a.dir, b.dir) }) {
		if s.left != "" {
			fmt.Fprintf(table, "  %s\t%s\n", s.dir, s.left)
		}
	}
	return table.Flush()
}

// relative returns the directories as the go command takes them.
func relative(dirs []string) []string {
	var paths []string
	for _, dir := range dirs {
		paths = append(paths, "./"+dir)
	}
	return paths
}
