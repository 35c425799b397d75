package process

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/procfs"
)

func lookUp(pid int) (info, bool) {
	fields := procfs.Stat(pid)
	if len(fields) < 2 {
		return info{}, false
	}
	parent, err := strconv.Atoi(fields[1])
	command, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline") // it may be hidden
	return info{parent, strings.ReplaceAll(strings.TrimSuffix(string(command), "\x00"), "\x00", " ")}, err == nil
}

// ClientOf returns the process that has connected from one TCP port of this machine to another, or 0 if that is not
// known. If among is not nil, it looks only at these processes, which is faster.
func ClientOf(from, to int, among []int) int {
	socket := socketOf(from, to)
	if socket == "" {
		return 0
	}
	if among == nil {
		for _, name := range namesIn("/proc") {
			if pid, err := strconv.Atoi(name); err == nil {
				among = append(among, pid)
			}
		}
		slices.Reverse(among) // the client is usually among the newest
	}
	for _, pid := range among {
		dir := "/proc/" + strconv.Itoa(pid) + "/fd/"
		for _, fd := range namesIn(dir) {
			if link, _ := os.Readlink(dir + fd); link == socket { // it may have been closed
				return pid
			}
		}
	}
	return 0
}

// namesIn lists a directory in the order of the system. It is empty for a process that has ended, or that is another user's.
func namesIn(dir string) []string {
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	defer f.Close()
	names, _ := f.Readdirnames(-1)
	return names
}

// socketOf returns the target of the link to a connection's socket in /proc/PID/fd, or "".
func socketOf(from, to int) string {
	for s := range procfs.Sockets(procfs.Established) {
		if s.LocalPort == from && s.RemotePort == to {
			return s.Link
		}
	}
	return ""
}
