// Command check chooses the tests and runs them: those that depend on the changed files for "make check", and a tier
// for "make test" and "make test-all". make runs it in the root of the repository, with its build settings.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

func main() {
	tiers := flag.String("tier", "", `run the "core" of the first tier, the "first" tier or "both" tiers, whatever has changed`)
	compileOnly := flag.Bool("compile", false, "with -tier first or both, only compile the tests")
	coverage := flag.Bool("coverage", false, "with -tier first or both, report the coverage in place of data races")
	base := flag.String("base", "main", "compare the files with the merge base of HEAD and this commit")
	slow := flag.Bool("slow", false, "also run the slow tests that depend on the changes")
	linter := flag.String("linter", "golangci-lint", "path of golangci-lint")
	flag.Parse()
	tree, err := readRepository(".")
	if err == nil {
		err = tree.checkTiers()
	}
	switch {
	case err != nil:
	case *tiers == "":
		err = checkChanges(tree, *base, *slow, *linter)
	case *tiers == "core":
		err = runCore(tree)
	case *tiers != "first" && *tiers != "both":
		err = fmt.Errorf(`-tier is %q: use "core", "first" or "both"`, *tiers)
	case *coverage:
		err = runCoverage(tree, *tiers == "first")
	default:
		err = runTiers(tree, *tiers == "first", *compileOnly)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "check:", err)
		os.Exit(1)
	}
}

// readRepository reads the files that git tracks or does not ignore.
func readRepository(root string) (*tree, error) {
	files, err := git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	return readTree(os.DirFS(root), files)
}

func checkChanges(tree *tree, base string, slow bool, linter string) error {
	changed, err := changedFiles(".", base)
	if err != nil {
		return err
	}
	if len(changed) == 0 {
		fmt.Printf("No file differs from %s. BASE=HEAD~1 checks the last commit.\n", base)
		return nil
	}
	p := tree.plan(changed)
	if slow {
		p.full, p.short, p.left = slices.Concat(p.full, p.short, p.left), nil, nil
	}
	fmt.Printf("changed files: %d, packages to test: %d, to lint: %d\n", len(changed), len(p.full)+len(p.short), len(p.lint))
	if err := command(nil, ".ci/deps", needsOf(p.full)...); err != nil {
		return err
	}

	// The linters run vet. Without -count, the go command repeats only the tests whose inputs have changed.
	test := []string{"go", "test", "-vet=off", packageTimeout}
	var all errgroup.Group
	all.Go(func() error { return runWith(test, p.full) })
	all.Go(func() error { return runWith(append(slices.Clone(test), "-short"), p.short) })
	all.Go(func() error { return runWith([]string{linter, "run", "--allow-serial-runners"}, p.lint) })
	all.Go(func() error { return runWith([]string{"shellcheck"}, p.scripts) })
	err = all.Wait()

	if slow && len(p.targets) > 0 {
		err = errors.Join(err, command(nil, "make", append([]string{"--keep-going"}, p.targets...)...))
	} else if left := slices.Concat(p.left, p.targets); len(left) > 0 {
		fmt.Println(`Left to "make check SLOW=1" or "make test-all":`, strings.Join(left, " "))
	}
	fmt.Println(`Only "make test FULL=1" has the race detector, and only "make lint" checks other platforms.`)
	return err
}

// runWith runs a command with the paths as further arguments, unless there are none. It prints the output
// in one piece, because several commands run at once.
func runWith(command, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	out, err := exec.Command(command[0], slices.Concat(command[1:], relative(paths))...).CombinedOutput()
	fmt.Printf("%s", out)
	if err != nil {
		return fmt.Errorf("%s: %w", strings.Join(command, " "), err)
	}
	return nil
}

// changedFiles returns the files that differ from the merge base of HEAD and base, committed or not, and
// the untracked files. A renamed file counts with both names.
func changedFiles(dir, base string) ([]string, error) {
	changed, err := git(dir, "diff", "-z", "--name-only", "--no-renames", "--merge-base", base, "--")
	if err != nil {
		return nil, fmt.Errorf("compare with %q (BASE names another commit): %w", base, err)
	}
	untracked, err := git(dir, "ls-files", "-z", "--others", "--exclude-standard")
	return append(changed, untracked...), err
}

// git returns the names that a command with -z prints.
func git(dir string, args ...string) ([]string, error) {
	cmd := exec.Command("git", args...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return nil, fmt.Errorf("git %s: %s", args[0], bytes.TrimSpace(exit.Stderr))
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 }), err
}
