package localdb

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
)

// These errors say why this machine can have no server.
var (
	ErrNotInstalled = errors.New("PostgreSQL is not installed: its programs postgres and initdb are neither in PATH nor in the usual directories")
	ErrRoot         = errors.New("PostgreSQL refuses to run as root")
)

// anyVersion matches the major versions from 10, whose names sort as their numbers do.
const anyVersion = "[1-9][0-9]"

// usualDirectories returns the patterns of those in which packages keep the programs outside PATH.
func usualDirectories(goos string, env []string, version string) []string {
	switch goos {
	case "windows":
		return []string{filepath.Join(environ.Get(env, "ProgramFiles"), "PostgreSQL", version, "bin")}
	case "darwin":
		return []string{
			"/opt/homebrew/opt/postgresql@" + version + "/bin", "/usr/local/opt/postgresql@" + version + "/bin",
			"/Applications/Postgres.app/Contents/Versions/" + version + "/bin",
		}
	}
	return []string{"/usr/lib/postgresql/" + version + "/bin", "/usr/pgsql-" + version + "/bin", "/home/linuxbrew/.linuxbrew/opt/postgresql@" + version + "/bin"}
}

// findPrograms returns the directory of postgres and initdb. A server reads only the data of its own major version, so that
// of existing data comes first, then the one in PATH, and then the newest.
func findPrograms(env []string, dataDir string) (string, error) {
	var candidates []string
	if version, err := os.ReadFile(filepath.Join(dataDir, "PG_VERSION")); err == nil {
		candidates = installed(env, strings.TrimSpace(string(version)))
	}
	if path, _, err := lookpath.Find("", env, "postgres"); err == nil {
		candidates = append(candidates, filepath.Dir(path))
	}
	return firstWithPrograms(append(candidates, installed(env, anyVersion)...))
}

func firstWithPrograms(dirs []string) (string, error) {
	for _, dir := range dirs {
		if layout.Exists(program(dir, "postgres")) && layout.Exists(program(dir, "initdb")) { // A client's package lacks them.
			return dir, nil
		}
	}
	return "", ErrNotInstalled
}

// installed returns the usual directories of a version that exist, the newest first.
func installed(env []string, version string) (dirs []string) {
	for _, pattern := range usualDirectories(runtime.GOOS, env, version) {
		found, _ := filepath.Glob(pattern) // A damaged version matches nothing.
		slices.Reverse(found)
		dirs = append(dirs, found...)
	}
	return dirs
}

func program(dir, name string) string { return filepath.Join(dir, layout.ExecutableName(name)) }
