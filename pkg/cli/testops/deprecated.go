// Package testops injects faults into the processes of "dapr test", reads their records, and resets them.
//
// Deprecated: The code is in pkg/cli/internal/daprtest/testops. This package stays for programs that import it.
package testops

import (
	"github.com/hyperdapr/dapr/pkg/cli/internal/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/internal/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// ErrInvalid is wrapped by the errors for invalid input.
var ErrInvalid = testops.ErrInvalid

// Ops has the operations on one environment.
type Ops = testops.Ops

// Configuration has items for a configuration store.
type Configuration = testops.Configuration

// EventFilter selects recorded events.
type EventFilter = testops.EventFilter

// CallFilter selects recorded calls.
type CallFilter = testops.CallFilter

// New returns the operations on an environment.
func New(w *testapi.World, c *testclock.Clock) *Ops { return testops.New(w, c) }
