package servers

import (
	"os/exec"
	"syscall"
	"testing"
)

// setUser runs cmd as the account, if the test runs as root, because database servers
// refuse to run as root. The program is killed when the test process ends.
func setUser(tb testing.TB, cmd *exec.Cmd, account string) {
	tb.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if account == "" || syscall.Geteuid() != 0 {
		return
	}
	uid, gid := ids(tb, account)
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}
