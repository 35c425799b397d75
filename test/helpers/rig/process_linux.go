package rig

import (
	"os/exec"
	"syscall"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// endWithParent makes the process end when the test process ends for any
// reason.
func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// ExhaustDescriptors keeps the process from opening files and connections until restore is called. Those that are open
// stay usable.
func (p *Process) ExhaustDescriptors() (restore func()) {
	p.T.Helper()
	var usual unix.Rlimit
	require.NoError(p.T, unix.Prlimit(p.Cmd.Process.Pid, unix.RLIMIT_NOFILE, nil, &usual))
	require.NoError(p.T, unix.Prlimit(p.Cmd.Process.Pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Max: usual.Max}, nil))
	return func() { require.NoError(p.T, unix.Prlimit(p.Cmd.Process.Pid, unix.RLIMIT_NOFILE, &usual, nil)) }
}
