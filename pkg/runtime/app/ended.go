//go:build !windows

package app

import (
	"errors"
	"syscall"
)

// hasEnded reports whether a connection is closed, without reading from it. Unread data hides the
// close.
func hasEnded(socket syscall.RawConn) (ended bool) {
	err := socket.Control(func(fd uintptr) {
		var b [1]byte
		n, _, err := syscall.Recvfrom(int(fd), b[:], syscall.MSG_PEEK)
		ended = err == nil && n == 0 || errors.Is(err, syscall.ECONNRESET)
	})
	return ended || err != nil
}
