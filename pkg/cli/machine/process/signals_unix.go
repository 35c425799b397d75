//go:build !windows

package process

import (
	"errors"
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TerminatedCode is the exit code of a program that ended because Run asked it to.
const TerminatedCode = 128 + int(syscall.SIGTERM)

// killedCode is the exit code of a program that was killed.
const killedCode = 128 + int(syscall.SIGKILL)

// ExitCode returns the exit code of a program as shells do: 128 plus the number of the signal
// if a signal ended it.
func ExitCode(state *os.ProcessState) int {
	if ws, ok := state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return state.ExitCode()
}

// ForwardTerminal copies the terminal's input to the app until one of them ends. It reads only
// while this process is in the foreground: the system stops background processes that read
// from the terminal.
func ForwardTerminal(to io.Writer, terminal *os.File) {
	const pause = 200 * time.Millisecond
	fd := int(terminal.Fd())
	buf := make([]byte, 4096)
	for {
		foreground, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
		if err != nil {
			return
		}
		if foreground != unix.Getpgrp() {
			time.Sleep(pause)
			continue
		}
		ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		if n, err := unix.Poll(ready, int(pause.Milliseconds())); n == 0 || errors.Is(err, unix.EINTR) {
			continue
		}
		n, err := terminal.Read(buf)
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}
