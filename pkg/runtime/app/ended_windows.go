package app

import "syscall"

// hasEnded reports false: Windows has no cheap way to check a connection.
func hasEnded(syscall.RawConn) bool { return false }
