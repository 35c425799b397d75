//go:build !linux || race || plainsockets

package socket

import "net"

// Conn returns c. Only Linux allows cheaper reads and writes, and the race detector would not see them.
func Conn(c net.Conn) net.Conn { return c }
