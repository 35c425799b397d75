package process

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"strings"
	"time"
)

// isStarting reports whether a process is about to run another program, and has no environment until then.
func isStarting(pid int) bool {
	const memory, endOfEnvironment = 20, 48 // a process of the kernel has neither
	fields := statFields(pid)
	return len(fields) > endOfEnvironment && fields[memory] != "0" && fields[endOfEnvironment] == "0"
}

// environment returns the environment with which a process was started.
func environment(pid int) ([]string, error) {
	env, err := readEnvironment(pid)
	return strings.Split(string(env), "\x00"), err
}

func readEnvironment(pid int) ([]byte, error) {
	path := "/proc/" + strconv.Itoa(pid) + "/environ"
	env, err := os.ReadFile(path)
	if err != nil || len(env) > 0 {
		return env, err
	}
	for end := time.Now().Add(time.Second); isStarting(pid) && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	return os.ReadFile(path)
}

// look returns the parent and the group of a process, and whether it is running. A zombie
// counts as ended, unless it has other threads: these still hold its locks and sockets.
func look(pid int) (parent, group int, alive bool) {
	fields := statFields(pid) // state, parent, group, …, the number of threads, …
	if len(fields) < 18 {
		return 0, 0, false
	}
	parent, err1 := strconv.Atoi(fields[1])
	group, err2 := strconv.Atoi(fields[2])
	threads, err3 := strconv.Atoi(fields[17])
	ended := strings.Contains("ZXx", fields[0]) && threads <= 1
	return parent, group, !ended && errors.Join(err1, err2, err3) == nil
}

// statFields returns the fields of /proc/PID/stat after the name, or nil if there is no such process. The library's
// Proc.Stat lacks the end of the environment, and scans 42 fields, which would slow down each scan of all processes.
func statFields(pid int) []string {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return nil
	}
	// The format is "pid (name) state ppid pgrp …". The name may have any characters.
	return strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
}

// Alive reports whether a process is running.
func Alive(pid int) bool {
	_, _, ok := look(pid)
	return ok
}

// IsChild reports whether pid is running and was started by parent.
func IsChild(pid, parent int) bool {
	p, _, ok := look(pid)
	return ok && p == parent
}

// renameProcess gives the watchdog another process name than the CLI, so that "killall
// dapr" does not kill it.
func renameProcess() { _ = os.WriteFile("/proc/self/comm", []byte("dapr-watchdog"), 0) }
