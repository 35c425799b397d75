//go:build !linux

package deadpeer

import "syscall"

// limitUnanswered leaves unacknowledged data to the system's own limit.
func limitUnanswered(syscall.RawConn) {}
