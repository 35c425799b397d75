// Package eventually waits for conditions in tests. It also works with the clock of package synctest.
package eventually

import (
	"fmt"
	"testing"
	"time"
)

// Limit is the usual time for a wait. It is long, because a slow machine must not fail a test.
const Limit = time.Minute

// True waits up to [Limit] until the condition is true. Otherwise it ends the test
// with the message, which has the form of fmt.Sprintf and says what is expected, such
// as "port %d is open".
func True(tb testing.TB, condition func() bool, message string, args ...any) {
	tb.Helper()
	Within(tb, Limit, condition, message, args...)
}

// Within is [True] with another limit.
func Within(tb testing.TB, limit time.Duration, condition func() bool, message string, args ...any) {
	tb.Helper()
	if !Holds(limit, condition) {
		tb.Fatalf("not true after %s: %s", limit, fmt.Sprintf(message, args...))
	}
}

// NoError repeats the check until it returns nil. After the limit, it ends the test with the last error.
func NoError(tb testing.TB, limit time.Duration, check func() error) {
	tb.Helper()
	var err error
	if !Holds(limit, func() bool { err = check(); return err == nil }) {
		tb.Fatalf("still after %s: %v", limit, err)
	}
}

// Holds reports whether the condition becomes true within the limit. It is for callers that have no
// testing.TB, or that report a failure in their own way.
func Holds(limit time.Duration, condition func() bool) bool {
	for start := time.Now(); ; {
		began := time.Now()
		if condition() {
			return true
		}
		if began.Sub(start) > limit {
			return false
		}
		// Each look takes CPU time from the programs for which the test waits. So the pauses grow with
		// the wait, and with the cost of a look, which may start a program.
		forWait := min(5*time.Millisecond+time.Since(start)/20, 100*time.Millisecond)
		time.Sleep(max(forWait, min(3*time.Since(began), 2*time.Second)))
	}
}
