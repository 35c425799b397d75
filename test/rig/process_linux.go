package rig

import (
	"os/exec"
	"syscall"
)

// endWithParent makes the process end when the test process ends for any
// reason.
func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
