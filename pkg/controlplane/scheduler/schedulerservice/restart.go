package schedulerservice

import (
	"os"
	"syscall"
)

// restart replaces this process with a new start of its program, which keeps the process id. It takes the place of
// the exit that etcd would cause, and returns only if it fails, as it does on Windows.
func restart() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(program, os.Args, os.Environ())
}
