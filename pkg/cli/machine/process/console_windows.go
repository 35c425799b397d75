package process

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Windows cannot send Ctrl-C to a process group, only to all processes of a console. So an app gets a console of its
// own, without a window. Only a process of that console can send events to it, and the CLI must stay on the user's
// console. So it starts the watchdog command to send the event.

// consoleRequest is what the watchdog command reads.
type consoleRequest struct {
	// PIDs are the processes of the app. The first one that has a console names it.
	PIDs  []int        `json:"pids"`
	Event consoleEvent `json:"event"`
}

// kernel32 calls a function that returns 0 if it fails.
//
//go:uintptrescapes
func kernel32(function string, args ...uintptr) (uintptr, error) {
	result, _, err := windows.NewLazySystemDLL("kernel32.dll").NewProc(function).Call(args...)
	if result == 0 {
		return 0, fmt.Errorf("%s: %w", function, err)
	}
	return result, nil
}

// usesConsole reports whether cmd reads or writes the console of the CLI, which it can only do as a process of that console.
func usesConsole(cmd *exec.Cmd) bool {
	return slices.ContainsFunc([]any{cmd.Stdin, cmd.Stdout, cmd.Stderr}, func(stream any) bool {
		var mode uint32
		f, ok := stream.(*os.File)
		return ok && windows.GetConsoleMode(windows.Handle(f.Fd()), &mode) == nil
	})
}

// startWithCtrlC starts a process that does not ignore Ctrl-C. It would inherit that from a CLI that has a process
// group of its own, as after "dapr run --detach".
func (s *Session) startWithCtrlC(cmd *exec.Cmd) error {
	const ignoresCtrlC = 1
	s.starting.Lock()
	defer s.starting.Unlock()
	if windows.RtlGetCurrentPeb().ProcessParameters.ConsoleFlags&ignoresCtrlC != 0 {
		_, _ = kernel32("SetConsoleCtrlHandler", 0, 0) // if it fails, a Java app is killed after the grace
		defer func() { _, _ = kernel32("SetConsoleCtrlHandler", 0, 1) }()
	}
	return cmd.Start()
}

// askConsole sends an event to the console of an app's processes, and reports whether that worked.
func (s *Session) askConsole(pids []int) bool {
	var request consoleRequest
	var programs []string
	// A program with windows may have joined the console of the CLI, where the event would reach the user's shell.
	shared := consoleProcesses()
	entries := processEntries()
	for _, pid := range pids {
		if entry, running := entries[pid]; running && !slices.Contains(shared, uint32(pid)) {
			request.PIDs = append(request.PIDs, pid)
			programs = append(programs, windows.UTF16ToString(entry.ExeFile[:]))
		}
	}
	request.Event = eventFor(programs)
	input, err := json.Marshal(request)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), KillTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.watchdog[0], s.watchdog[1:]...)
	cmd.Env, cmd.Stdin = s.env, bytes.NewReader(input)
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS}
	// Wine delivers the event only if the sender accepts Ctrl-C too.
	if s.startWithCtrlC(cmd) != nil {
		return false
	}
	// The event also reaches its sender, and may end it.
	return cmd.Wait() == nil || cmd.ProcessState.ExitCode() == TerminatedCode
}

// consoleProcesses lists the processes on the console of this one.
func consoleProcesses() []uint32 {
	var pids [4096]uint32
	count, _ := kernel32("GetConsoleProcessList", uintptr(unsafe.Pointer(&pids)), uintptr(len(pids))) // fails without a console
	return pids[:min(int(count), len(pids))]
}

// Watch sends the event of one request to the console of an app. The job object does what the watchdog does on other systems.
func Watch(_ context.Context, in io.Reader) error {
	var request consoleRequest
	if err := json.NewDecoder(in).Decode(&request); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	for _, pid := range request.PIDs {
		if _, err := kernel32("AttachConsole", uintptr(pid)); err == nil {
			return windows.GenerateConsoleCtrlEvent(uint32(request.Event), 0)
		}
	}
	return errors.New("no process of the app has a console")
}
