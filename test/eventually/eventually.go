// Package eventually waits for conditions in tests.
package eventually

import (
	"fmt"
	"testing"
	"time"
)

// limit is long, because a slow machine must not fail a test.
const limit = time.Minute

// True waits up to a minute until the condition is true. Otherwise it ends the test
// with the message, which has the form of fmt.Sprintf and says what is expected, such
// as "port %d is open".
func True(tb testing.TB, condition func() bool, message string, args ...any) {
	tb.Helper()
	for start := time.Now(); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Since(start) > limit {
			tb.Fatalf("not true after %s: %s", limit, fmt.Sprintf(message, args...))
		}
	}
}
