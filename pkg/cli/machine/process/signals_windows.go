package process

import (
	"io"
	"os"

	"golang.org/x/sys/windows"
)

// TerminatedCode is the exit code of a program that ended because Run asked it to.
const TerminatedCode = int(windows.STATUS_CONTROL_C_EXIT)

// killedCode is the exit code of a program that was killed.
const killedCode = 1

// ExitCode returns the exit code of a program.
func ExitCode(state *os.ProcessState) int { return state.ExitCode() }

// ForwardTerminal copies the terminal's input to the app until one of them ends.
func ForwardTerminal(to io.Writer, terminal *os.File) { _, _ = io.Copy(to, terminal) }
