package tcptable

import (
	"iter"
	"os"
	"strconv"
	"strings"
)

// State is the state of a TCP socket.
type State string

// The states that Sockets can select.
const (
	Established State = "01"
	Listening   State = "0A"
)

// Socket is a TCP socket.
type Socket struct {
	// Link is the target of its link in /proc/PID/fd.
	Link                  string
	LocalPort, RemotePort int
}

// Sockets returns the sockets in a state, of IPv4 and IPv6.
func Sockets(state State) iter.Seq[Socket] {
	return func(yield func(Socket) bool) {
		for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
			text, _ := os.ReadFile(table) // IPv6 may be off
			for line := range strings.Lines(string(text)) {
				// The second and third columns are the addresses, the fourth is the state, and the tenth the inode.
				col := strings.Fields(line)
				if len(col) >= 10 && State(col[3]) == state && !yield(Socket{"socket:[" + col[9] + "]", portOf(col[1]), portOf(col[2])}) {
					return
				}
			}
		}
	}
}

func portOf(address string) int {
	_, hex, _ := strings.Cut(address, ":")
	port, _ := strconv.ParseInt(hex, 16, 32) // the kernel writes four digits
	return int(port)
}
