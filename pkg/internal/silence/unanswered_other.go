//go:build !linux

package silence

import "syscall"

// Other systems keep their own limit for unacknowledged data.

func limitUnanswered(syscall.RawConn) {}

func limitRetransmissions(syscall.RawConn) {}
