// Package testclock advances the virtual time of all processes of "dapr test", and waits until they are idle.
//
// Deprecated: The code is in pkg/cli/internal/daprtest/testclock. This package stays for programs that import it.
package testclock

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/internal/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// DefaultTimeout is the default timeout for waiting until idle.
const DefaultTimeout = testclock.DefaultTimeout

// The errors that NewAt and the methods of Clock wrap.
var (
	ErrInvalid = testclock.ErrInvalid
	ErrStart   = testclock.ErrStart
	ErrTooMany = testclock.ErrTooMany
	ErrBusy    = testclock.ErrBusy
)

// Clock is the virtual clock of one environment.
type Clock = testclock.Clock

// Skipped lists the schedules that have fired only at their last due time in a jump of the clock.
type Skipped = testclock.Skipped

// New returns the clock of an environment.
func New(w *testapi.World) *Clock { return testclock.New(w) }

// NewAt is like New, but the clock begins at start.
func NewAt(w *testapi.World, start time.Time) (*Clock, error) { return testclock.NewAt(w, start) }
