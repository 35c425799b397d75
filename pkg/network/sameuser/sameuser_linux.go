package sameuser

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

func kernelRelease() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // without a release, the clients are checked
	return unix.ByteSliceToString(name.Release[:])
}

// checkVisible looks for the listener's own socket in the ways in which userOf looks for a client's.
func checkVisible(l net.Listener) error {
	server, nobody := address(l.Addr()), netip.AddrPortFrom(netip.IPv6Unspecified(), 0)
	if server.Addr().Is4() {
		nobody = netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	}
	if _, found := lookUp(server, nobody); found {
		return nil
	}
	if _, found := userByTable(server, nobody); found {
		return nil
	}
	return fmt.Errorf("port %d refuses all clients, because this system does not say which user they belong to: allow access to /proc/net/tcp or to sock_diag", server.Port())
}

// userOf returns the user of a connection's client, or false if the client has left.
func userOf(conn net.Conn) (user int, connected bool) {
	client, server := address(conn.RemoteAddr()), address(conn.LocalAddr())
	if socket, found := lookUp(client, server); found {
		return int(socket.User), socket.Inode != 0 && socket.ID.RemotePort != [2]byte{}
	}
	if _, found := lookUp(server, client); found {
		return 0, false // the kernel responds, so the client has left
	}
	return userByTable(client, server)
}

// userByTable is for kernels that cannot look up one socket. It reads all sockets of the machine, which
// takes seconds on a busy one.
func userByTable(client, server netip.AddrPort) (user int, connected bool) {
	for range 3 { // while other connections come and go, the table can lack one
		if user, found := owner(client, server); found {
			return user, true
		}
	}
	return 0, false // the client has left
}

func address(a net.Addr) netip.AddrPort {
	ap := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}

// owner returns the user who has opened the connection.
func owner(client, server netip.AddrPort) (user int, found bool) {
	tables := map[string]func(netip.AddrPort) string{"/proc/net/tcp6": sixteenBytes}
	if client.Addr().Is4() {
		tables["/proc/net/tcp"] = fourBytes
	}
	for file, text := range tables {
		table, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		from, to := text(client), text(server)
		for line := range strings.Lines(string(table)) {
			// The second column is the local address, the third the remote one, the eighth the user, the
			// tenth the inode.
			if col := strings.Fields(line); len(col) > 9 && col[1] == from && col[2] == to {
				user, err := strconv.Atoi(col[7])
				return user, err == nil && col[9] != "0" // without an inode, the client has left, and the user is 0
			}
		}
	}
	return 0, false
}

// The tables show addresses as numbers of 32 bits in the byte order of the machine.

func fourBytes(a netip.AddrPort) string {
	ip := a.Addr().As4()
	return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(ip[:]), a.Port())
}

func sixteenBytes(a netip.AddrPort) string {
	var text strings.Builder
	ip := a.Addr().As16()
	for i := 0; i < len(ip); i += 4 {
		fmt.Fprintf(&text, "%08X", binary.NativeEndian.Uint32(ip[i:]))
	}
	return fmt.Sprintf("%s:%04X", text.String(), a.Port())
}
