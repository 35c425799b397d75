package local

import (
	"errors"
	"os/exec"

	"golang.org/x/sys/windows"
)

// startOutsideJob starts a command outside the job object of this process, with which a tool may end all that it has
// started. If the job forbids that, the command starts inside it.
func startOutsideJob(command func() *exec.Cmd) (*exec.Cmd, error) {
	cmd := command()
	cmd.SysProcAttr.CreationFlags |= windows.CREATE_BREAKAWAY_FROM_JOB
	err := cmd.Start()
	if errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		cmd = command()
		err = cmd.Start()
	}
	return cmd, err
}
