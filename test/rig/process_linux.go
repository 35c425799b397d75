package rig

import (
	"os/exec"
	"syscall"
)

// EndWithParent makes the process end when the test process ends for any
// reason.
func EndWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
