//go:build !windows

package local

import "os/exec"

// startOutsideJob starts a command. Only Windows has job objects.
func startOutsideJob(command func() *exec.Cmd) (*exec.Cmd, error) {
	cmd := command()
	return cmd, cmd.Start()
}
