//go:build !linux

package servers

import (
	"net"
	"testing"
)

// Silence skips the test: only Linux can make one connection drop its packets without privileges.
func Silence(tb testing.TB, _ net.Conn) {
	tb.Helper()
	tb.Skip("a silent connection needs Linux")
}

// SilentAddress skips the test, as Silence does.
func SilentAddress(tb testing.TB, _ string) string {
	tb.Helper()
	Silence(tb, nil)
	return ""
}
