package socket

import "errors"

// This file recognizes the errors of sockets on every system. On Windows, constants such as syscall.ECONNRESET
// are invented numbers, which no system call returns.

// IsReset reports whether the other side has aborted a connection.
func IsReset(err error) bool { return errors.Is(err, reset) || errors.Is(err, broken) }
