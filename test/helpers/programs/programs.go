// Package programs builds the programs that tests start.
package programs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// GoFlags is the value of GOFLAGS in the Makefile.
const GoFlags = "-trimpath -tags=grpcnotrace,disable_grpc_modules -gcflags=all=-dwarf=false"

// Settings returns the variables, as "NAME=value", with which the go command finds the packages that
// make has compiled, and links as cheaply as make does.
func Settings() []string {
	flags := GoFlags + " -buildvcs=false -ldflags=-s"
	if runtime.GOOS != "windows" {
		flags += ` "-toolexec=env GOGC=off GOMEMLIMIT=3GiB"` // LESS_GC in the Makefile
	}
	return []string{"CGO_ENABLED=0", "GOFLAGS=" + flags}
}

// Build builds main packages such as "./cmd/daprd" and returns a directory with exactly these
// programs. The root is the path to the root of the repository. Tests share the programs, so
// that each one is linked only once.
//
// If the test runs with the race detector, daprd and controlplane do too: start them with the
// variable of [WatchRaces].
func Build(root string, packages ...string) (dir string, err error) {
	return build(root, packages, func(p string) bool { return raceDetector && slices.Contains(raced, p) })
}

// BuildPlain is Build without the race detector, for tests that measure memory or size.
func BuildPlain(root string, packages ...string) (dir string, err error) {
	return build(root, packages, func(string) bool { return false })
}

// raced are the programs that can get the race detector. The others link all drivers or Helm, and
// to compile these a second time would take several minutes.
var raced = []string{"./cmd/daprd", "./cmd/controlplane"}

func build(root string, packages []string, withRace func(pkg string) bool) (dir string, err error) {
	// The go command repeats a cached test if files that the test has read have
	// changed. So read the directories of all source files.
	for _, source := range []string{"cmd", "embed", "pkg", "go.mod"} {
		if err := filepath.WalkDir(filepath.Join(root, source), func(_ string, _ fs.DirEntry, err error) error { return err }); err != nil {
			return "", err
		}
	}
	all, err := filepath.Abs(filepath.Join(root, ".cache", "programs"))
	if err != nil {
		return "", err
	}
	release, err := filelock.Acquire(all + ".lock")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, release()) }()
	var names []string
	kinds := make(map[string][]string)
	for _, p := range packages {
		name, kind := filepath.Base(p), "plain"
		if withRace(p) {
			name, kind = name+".race", "race"
		}
		names, kinds[kind] = append(names, name), append(kinds[kind], p)
	}
	dir = filepath.Join(all, strings.Join(names, "-"))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	for kind, packages := range kinds {
		if err := compile(root, filepath.Join(all, kind), kind == "race", notPrebuilt(packages)); err != nil {
			return "", err
		}
		for _, p := range packages {
			name := filepath.Base(p)
			if runtime.GOOS == "windows" {
				name += ".exe"
			}
			if err := link(filepath.Join(all, kind, name), filepath.Join(dir, name)); err != nil {
				return "", err
			}
		}
	}
	return dir, nil
}

// notPrebuilt leaves out the packages that "make test" has just built. To find that such a program is up to date,
// the go command would need seconds, for each suite again.
func notPrebuilt(packages []string) []string {
	prebuilt := strings.Fields(os.Getenv("PREBUILT_PROGRAMS")) //nolint:forbidigo // make sets it for all tests
	return slices.DeleteFunc(slices.Clone(packages), func(p string) bool { return slices.Contains(prebuilt, p) })
}

// compile uses the settings of the Makefile, so that Go compiles each package only once. Without debug
// information, the programs are a third smaller. Each empty home gets copies of them.
func compile(root, dir string, race bool, packages []string) error {
	if len(packages) == 0 {
		return nil
	}
	flags := []string{"-ldflags=-s -w"}
	env := Settings()
	if race {
		if runtime.GOOS == "linux" {
			flags[0] += " -linkmode=internal"
		}
		flags = append(flags, "-race")
		// The program inherits GOFLAGS, with which the test's own packages were compiled.
		env = []string{"CGO_ENABLED=1"}
	}
	cmd := exec.Command("go", slices.Concat([]string{"build", "-buildvcs=false", "-o", dir + string(filepath.Separator)}, flags, packages)...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	return nil
}

// link creates a hard link, unless it exists. Another test may be using it.
func link(from, to string) error {
	program, err := os.Stat(from)
	if err != nil {
		return err
	}
	if existing, err := os.Stat(to); err == nil && os.SameFile(program, existing) {
		return nil
	}
	if err := os.Remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Link(from, to)
}
