package process

import (
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"github.com/hyperdapr/dapr/pkg/network/tcptable"
)

func lookUp(pid int) (info, bool) {
	proc, stat, exists := statOf(pid)
	if !exists {
		return info{}, false
	}
	command, _ := proc.CmdLine() // it may be hidden
	return info{stat.PPID, strings.Join(command, " ")}, true
}

func statOf(pid int) (proc procfs.Proc, stat procfs.ProcStat, exists bool) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return proc, stat, false
	}
	stat, err = proc.Stat()
	return proc, stat, err == nil
}

// ClientOf returns the process that has connected from one TCP port of this machine to another, or 0 if that is not
// known. If among is not nil, it looks only at these processes, which is faster.
func ClientOf(from, to int, among []int) int {
	socket := socketOf(from, to)
	if socket == "" {
		return 0
	}
	if among == nil {
		procs, _ := procfs.AllProcs()                 // without /proc, there is no socket either
		for _, proc := range slices.Backward(procs) { // the client is usually among the newest
			among = append(among, proc.PID)
		}
	}
	for _, pid := range among {
		proc, err := procfs.NewProc(pid)
		if err != nil {
			continue // it has ended
		}
		links, _ := proc.FileDescriptorTargets() // it may be another user's
		if slices.Contains(links, socket) {
			return pid
		}
	}
	return 0
}

// socketOf returns the target of the link to a connection's socket in /proc/PID/fd, or "".
func socketOf(from, to int) string {
	for s := range tcptable.Sockets(tcptable.Established) {
		if s.LocalPort == from && s.RemotePort == to {
			return s.Link
		}
	}
	return ""
}
