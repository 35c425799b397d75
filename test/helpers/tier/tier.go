// Package tier lets a test leave itself to a longer run. "make test" runs the core of the first tier, and
// "make test FULL=1" all of it. "make test-all" and a plain "go test" also run the second tier. test/check/suites.go
// has the tier of each package.
package tier

import (
	"os"
	"testing"
)

// These are the variables, as "NAME=value", with which make runs the tests.
const (
	// CoreOnly selects only the core tests, for "make test".
	CoreOnly = variable + "=core"
	// FirstOnly selects only the first tier, for "make test FULL=1".
	FirstOnly = variable + "=first"
)

const variable = "TEST_TIER"

func setting() string {
	return variable + "=" + os.Getenv(variable) //nolint:forbidigo // make sets it for all tests
}

// Core reports whether this run has only the core of the first tier, as "make test" and "go test -short" have.
func Core() bool {
	return testing.Short() || setting() == CoreOnly
}

// Full skips the test if this run has only the core. The reason is a clause, such as "needs daprd-all".
func Full(tb testing.TB, reason string) {
	tb.Helper()
	if Core() {
		tb.Skipf("make test FULL=1 runs this test, because it %s", reason)
	}
}

// SecondSkipped reports whether this run leaves out the second tier, as both forms of "make test" and "go test -short" do.
func SecondSkipped() bool {
	return Core() || setting() == FirstOnly
}

// Second skips the test unless this run includes the second tier. The reason is a clause, such as "needs RabbitMQ".
func Second(tb testing.TB, reason string) {
	tb.Helper()
	if SecondSkipped() {
		tb.Skipf("make test-all runs this test, because it %s", reason)
	}
}
