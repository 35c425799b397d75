package freeport

import (
	"maps"
	"slices"

	"github.com/prometheus/procfs"

	"github.com/hyperdapr/dapr/pkg/network/tcptable"
)

// Owner returns the process that listens on the port. Only root can see the processes
// of other users.
func Owner(port int) (name string, pid int, ok bool) {
	sockets := listening()
	if !slices.Contains(slices.Collect(maps.Values(sockets)), port) {
		return "", 0, false
	}
	procs, _ := procfs.AllProcs() // without /proc, there is no socket either
	for _, proc := range procs {
		if !slices.Contains(portsOf(proc, sockets), port) {
			continue
		}
		if name, err := proc.Comm(); err == nil {
			return name, proc.PID, true
		}
	}
	return "", 0, false
}

// PortsOf returns the ports on which the processes listen, sorted.
func PortsOf(pids []int) []int {
	sockets := listening()
	var ports []int
	for _, pid := range pids {
		if proc, err := procfs.NewProc(pid); err == nil {
			ports = append(ports, portsOf(proc, sockets)...)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// portsOf returns the ports of those sockets that a process has open.
func portsOf(proc procfs.Proc, sockets map[string]int) (ports []int) {
	links, _ := proc.FileDescriptorTargets() // it may have ended, or be another user's
	for _, link := range links {
		if port := sockets[link]; port != 0 {
			ports = append(ports, port)
		}
	}
	return ports
}

// listening returns the ports of all listening sockets. The keys are the targets of the links
// in /proc/PID/fd.
func listening() map[string]int {
	sockets := make(map[string]int)
	for s := range tcptable.Sockets(tcptable.Listening) {
		sockets[s.Link] = s.LocalPort
	}
	return sockets
}
