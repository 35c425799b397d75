package freeport

import (
	"encoding/binary"
	"iter"
	"slices"
)

// tcpRow describes a row of a Windows table of TCP sockets, with offsets in bytes.
type tcpRow struct{ size, port, pid int }

var (
	tcp4Row = tcpRow{size: 24, port: 8, pid: 20}  // MIB_TCPROW_OWNER_PID
	tcp6Row = tcpRow{size: 56, port: 20, pid: 52} // MIB_TCP6ROW_OWNER_PID
)

// find returns the process ID for a port. The table begins with the number of rows.
// Ports are in network byte order.
func (r tcpRow) find(table []byte, port int) (pid int, ok bool) {
	for p, owner := range r.all(table) {
		if p == port {
			return owner, true
		}
	}
	return 0, false
}

// portsOf returns the ports that the processes have in a table.
func (r tcpRow) portsOf(table []byte, pids []int) []int {
	var ports []int
	for port, pid := range r.all(table) {
		if slices.Contains(pids, pid) {
			ports = append(ports, port)
		}
	}
	return ports
}

// all returns the port and the process of each row.
func (r tcpRow) all(table []byte) iter.Seq2[int, int] {
	return func(yield func(port, pid int) bool) {
		if len(table) < 4 {
			return
		}
		rows := binary.LittleEndian.Uint32(table)
		table := table[4:]
		for range rows {
			if len(table) < r.size ||
				!yield(int(binary.BigEndian.Uint16(table[r.port:])), int(binary.LittleEndian.Uint32(table[r.pid:]))) {
				return
			}
			table = table[r.size:]
		}
	}
}
