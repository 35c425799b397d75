// Package lookpath finds a command in the PATH that it will run with, as a shell does. Package exec searches only the
// PATH of this process.
package lookpath

import (
	"os"
	"os/exec"
	"path/filepath"

	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// Command is like exec.Command, for a program that runs in dir with the environment env. It runs the file that Find
// returns. If there is none, the start of the command fails.
func Command(dir string, env []string, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Env = env
	if isBare(name) {
		cmd.Path, _, cmd.Err = Find(dir, env, name)
	}
	return cmd
}

// Find returns the executable of a command that runs in dir with the environment env, or an *exec.Error. Relative
// paths begin at dir, also those in the PATH. An empty dir is the current directory.
//
// If env has a PATH of its own that lacks the command, Find searches the PATH of this process and sets fallback,
// because existing files rely on that.
func Find(dir string, env []string, name string) (path string, fallback bool, err error) {
	if !isBare(name) {
		path, err = executable(dir, name)
		return path, false, err
	}
	list, isSet := environ.Lookup(env, "PATH")
	hasOwnPath := isSet && list != os.Getenv("PATH") //nolint:forbidigo // it is what exec.LookPath reads
	if hasOwnPath {
		for _, entry := range filepath.SplitList(list) {
			if entry == "" { // an unset variable leaves such an entry, which does not ask for the current directory
				continue
			}
			if path, err := executable(dir, filepath.Join(entry, name)); err == nil {
				return path, false, nil
			}
		}
	}
	path, err = exec.LookPath(name)
	return path, hasOwnPath && err == nil, err
}

func isBare(name string) bool { return filepath.Base(name) == name }

// executable returns the absolute path of an executable file. On Windows, it adds the extension.
func executable(dir, path string) (string, error) {
	if !filepath.IsAbs(path) {
		absolute, err := filepath.Abs(filepath.Join(dir, path))
		if err != nil {
			return "", &exec.Error{Name: path, Err: err}
		}
		path = absolute
	}
	return exec.LookPath(path)
}
