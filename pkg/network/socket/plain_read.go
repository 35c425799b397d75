//go:build unix && (!linux || race || plainsockets)

package socket

import "syscall"

// Read reads from a socket that does not block.
func Read(fd uintptr, p []byte) (int, error) { return syscall.Read(int(fd), p) }
