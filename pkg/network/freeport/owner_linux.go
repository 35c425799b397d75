package freeport

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/procfs"
)

// Owner returns the process that listens on the port. Only root can see the processes
// of other users.
func Owner(port int) (name string, pid int, ok bool) {
	sockets := listening()
	if !slices.Contains(slices.Collect(maps.Values(sockets)), port) {
		return "", 0, false
	}
	fds, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil {
		return "", 0, false
	}
	for _, fd := range fds {
		link, err := os.Readlink(fd)
		if err != nil || sockets[link] != port {
			continue
		}
		proc := filepath.Dir(filepath.Dir(fd))
		pid, err := strconv.Atoi(filepath.Base(proc))
		if err != nil {
			continue
		}
		comm, err := os.ReadFile(filepath.Join(proc, "comm"))
		if err != nil {
			continue
		}
		return strings.TrimSpace(string(comm)), pid, true
	}
	return "", 0, false
}

// PortsOf returns the ports on which the processes listen, sorted.
func PortsOf(pids []int) []int {
	sockets := listening()
	var ports []int
	for _, pid := range pids {
		fds, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/fd/*") // fails only for a wrong pattern
		for _, fd := range fds {
			if link, err := os.Readlink(fd); err == nil && sockets[link] != 0 {
				ports = append(ports, sockets[link])
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// listening returns the ports of all listening sockets. The keys are the targets of the links
// in /proc/PID/fd.
func listening() map[string]int {
	sockets := make(map[string]int)
	for s := range procfs.Sockets(procfs.Listening) {
		sockets[s.Link] = s.LocalPort
	}
	return sockets
}
