// Package finding has the result of a check of "dapr doctor". It is separate from package doctor, which imports Helm, so
// that code which only shows findings stays quick to build.
package finding

import (
	"context"
	"fmt"
)

// Level is the severity of a finding.
type Level string

// The levels.
const (
	OK      Level = "ok"
	Info    Level = "info"    // needs no action
	Warning Level = "warning" // works, but has or will have a problem
	Error   Level = "error"   // does not work
)

// Finding is a result of a check. The JSON names are a contract with the tools that
// read them.
type Finding struct {
	// Check is the name of the check.
	Check string `json:"check"`
	Level Level  `json:"level"`
	// Found describes what was found.
	Found string `json:"found"`
	// Why describes the effect, if it is not obvious.
	Why string `json:"why,omitempty"`
	// Lines are the last lines of an app that has crashed.
	Lines []string `json:"lines,omitempty"`
	// Fix is a command to run or a change to make.
	Fix string `json:"fix,omitempty"`
	// Fixable tells that doctor.Repair can make the fix.
	Fixable bool `json:"fixable"`
	// NotChecked names what the check could not examine, or is "".
	NotChecked string `json:"notChecked,omitempty"`
	// Namespace is that of the self-hosted app which the finding is about. It is "" for the installation.
	Namespace string `json:"-"`
	// Interruption describes the timeout or the cancellation from which the check has concluded this, or is "".
	Interruption string `json:"-"`

	repair func(context.Context) (done string, err error)
}

// WithEffect returns the finding with its Why set.
func (f Finding) WithEffect(text string) Finding {
	f.Why = text
	return f
}

// WithFix returns the finding with its Fix set.
func (f Finding) WithFix(format string, args ...any) Finding {
	f.Fix = fmt.Sprintf(format, args...)
	return f
}

// WithRepair returns the finding with the function that makes its fix. That function must not remove data, nor files
// that are in use.
func (f Finding) WithRepair(repair func(context.Context) (done string, err error)) Finding {
	f.Fixable, f.repair = true, repair
	return f
}

// Repair returns the function that WithRepair has set, or nil.
func (f Finding) Repair() func(context.Context) (done string, err error) { return f.repair }
