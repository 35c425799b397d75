//go:build !linux

package watchhttp

import "net"

// needsWatch is always true, because deadpeer.Watch only sets options here.
func needsWatch(*net.TCPConn) bool { return true }
