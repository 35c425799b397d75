// Package tier lets a test of a package in the first tier leave itself to the second. "make test" runs the first
// tier. "make test-all" and a plain "go test" run both. test/check/suites.go has the tier of each package.
package tier

import (
	"os"
	"testing"
)

// FirstOnly is the variable, as "NAME=value", with which "make test" runs the tests.
const FirstOnly = variable + "=first"

const variable = "TEST_TIER"

// SecondSkipped reports whether this run leaves out the second tier, as "make test" and "go test -short" do.
func SecondSkipped() bool {
	return testing.Short() || variable+"="+os.Getenv(variable) == FirstOnly //nolint:forbidigo // make sets it for all tests
}

// Second skips the test unless this run includes the second tier. The reason is a clause, such as "needs RabbitMQ".
func Second(tb testing.TB, reason string) {
	tb.Helper()
	if SecondSkipped() {
		tb.Skipf("make test-all runs this test, because it %s", reason)
	}
}
