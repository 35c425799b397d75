package programs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// installed are the programs that dapr copies into a new runtime directory.
var installed = []string{"daprd", "daprd-all", "controlplane"}

// BuildWithLaunchers is [Build] for tests that give dapr many empty homes, on Unix. In place of each program that
// dapr installs, the directory has a script that executes it.
//
// To hash and copy the real programs takes seconds for each home, and the copies are never run, because dapr prefers
// the programs beside it. A test of the installation itself, or of "dapr doctor", needs [Build].
func BuildWithLaunchers(root string, packages ...string) (dir string, err error) {
	built, err := Build(root, packages...)
	if err != nil {
		return "", err
	}
	dir = built + "-launchers"
	release, err := filelock.Acquire(dir + ".lock")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, release()) }()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	for _, p := range packages {
		name := filepath.Base(p)
		place := link
		if slices.Contains(installed, name) {
			place = writeLauncher
		}
		if err := place(filepath.Join(built, name), filepath.Join(dir, name)); err != nil {
			return "", err
		}
	}
	return dir, nil
}

// writeLauncher leaves a script as it is if it is up to date, because another test may be using it.
func writeLauncher(program, path string) error {
	quoted := "'" + strings.ReplaceAll(program, "'", `'\''`) + "'"
	// A test may set GOGC for dapr. These programs choose their own.
	script := "#!/bin/sh\nunset GOGC\nexec " + quoted + ` "$@"` + "\n"
	if old, err := os.ReadFile(path); err == nil && string(old) == script {
		return nil
	}
	return atomicfile.WriteFile(path, []byte(script), 0o755)
}
