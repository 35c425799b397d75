// Package testworld runs tests against apps in isolated environments, as "dapr test" does.
//
// Deprecated: The code is in pkg/cli/internal/daprtest/testworld. This package stays for programs that import it.
package testworld

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/internal/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
)

// The defaults of Options.
const (
	DefaultMaxEnvironments = testworld.DefaultMaxEnvironments
	DefaultStartTimeout    = testworld.DefaultStartTimeout
)

// The names of the environment variables that a test gets.
const (
	URLEnv       = testworld.URLEnv
	TokenEnv     = testworld.TokenEnv
	OuterPathEnv = testworld.OuterPathEnv
)

// Options are the settings of a run.
type Options = testworld.Options

// Launch starts the command of a sealed run with more variables.
type Launch = testworld.Launch

// Result is the outcome of a run.
type Result = testworld.Result

// Section is a part of the report of a run.
type Section = testworld.Section

// Wait is the body of POST /quiet.
type Wait = testworld.Wait

// Time is the response of the routes of the clock.
type Time = testworld.Time

// Jump is the body of POST /advance.
type Jump = testworld.Jump

// Advanced is the response to POST /advance.
type Advanced = testworld.Advanced

// ResetRequest is the body of POST /reset.
type ResetRequest = testworld.ResetRequest

// ResetAnswer is the response to POST /reset.
type ResetAnswer = testworld.ResetAnswer

// Run starts the apps, runs the test command, and stops the apps.
func Run(ctx context.Context, o *Options) (Result, error) { return testworld.Run(ctx, o) }

// Reopen reserves the ports of the stores of a kept environment, until release is called.
func Reopen(l layout.Layout) (release func(), err error) { return testworld.Reopen(l) }

// OwnedBy returns URLEnv and TokenEnv, as NAME=VALUE, for each running environment of an owner.
func OwnedBy(owner int) [][]string { return testworld.OwnedBy(owner) }

// OuterPath returns the user's runtime path if env has the variables of a test environment, or else "".
func OuterPath(env []string) string { return testworld.OuterPath(env) }

// Leave returns what a process must change in env to leave a test environment. An empty value removes a variable.
func Leave(env []string) map[string]string { return testworld.Leave(env) }
