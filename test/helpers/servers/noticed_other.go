//go:build !linux

package servers

import "testing"

// ForgetAndWatch skips the test, as Silence does.
func (*Cable) ForgetAndWatch(tb testing.TB) (noticed func() bool) {
	tb.Helper()
	Silence(tb, nil)
	return nil
}
