// Package doctor finds problems of the runtime on a machine or in a cluster, and says
// how to fix them. Each check is a function in a table, in machine.go, cluster.go or production.go.
// Checks change nothing. Repair makes those fixes that cannot lose data.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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
	// Fix is a command to run or a change to make.
	Fix string `json:"fix,omitempty"`
	// Fixable tells that Repair can make the fix.
	Fixable bool `json:"fixable"`

	repair func(context.Context) (done string, err error)
	// interruption describes the timeout or the cancellation from which the check has concluded this, or is "".
	interruption string
}

func okay(format string, args ...any) Finding    { return finding(OK, format, args) }
func info(format string, args ...any) Finding    { return finding(Info, format, args) }
func warn(format string, args ...any) Finding    { return finding(Warning, format, args) }
func problem(format string, args ...any) Finding { return finding(Error, format, args) }

// finding takes an error among args for the cause.
func finding(level Level, format string, args []any) Finding {
	f := Finding{Level: level, Found: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			f = f.because(err)
		}
	}
	return f
}

// because names the error from which the finding follows. examine discards the finding if that is a timeout or a
// cancellation.
func (f Finding) because(err error) Finding {
	f.interruption = interruptionBy(err)
	return f
}

// ofSilence keeps a finding whose cause is a timeout, because it says only that a process does not respond.
func (f Finding) ofSilence() Finding { return f.because(nil) }

func (f Finding) effect(text string) Finding {
	f.Why = text
	return f
}

func (f Finding) fix(format string, args ...any) Finding {
	f.Fix = fmt.Sprintf(format, args...)
	return f
}

// repairWith adds the function that Repair calls. It must not remove data, nor files
// that are in use.
func (f Finding) repairWith(repair func(context.Context) (done string, err error)) Finding {
	f.Fixable, f.repair = true, repair
	return f
}

// Summary counts findings by level.
type Summary struct {
	OK       int `json:"ok"`
	Infos    int `json:"infos"`
	Warnings int `json:"warnings"`
	Errors   int `json:"errors"`
	// Fixable counts the findings that Repair can fix.
	Fixable int `json:"fixable"`
}

// Summarize counts the findings.
func Summarize(findings []Finding) Summary {
	var s Summary
	for _, f := range findings {
		switch f.Level {
		case OK:
			s.OK++
		case Info:
			s.Infos++
		case Warning:
			s.Warnings++
		default:
			s.Errors++
		}
		if f.Fixable {
			s.Fixable++
		}
	}
	return s
}

// Repaired is the result of a fix by Repair.
type Repaired struct {
	Check string `json:"check"`
	// Done describes the fix. Error says why it failed.
	Done  string `json:"done,omitempty"`
	Error string `json:"error,omitempty"`
}

// Repair makes the fixes of all findings that are Fixable. It continues after a fix
// that fails.
func Repair(ctx context.Context, findings []Finding) []Repaired {
	var all []Repaired
	for _, f := range findings {
		if f.repair == nil {
			continue
		}
		done, err := f.repair(ctx)
		r := Repaired{Check: f.Check, Done: done}
		if err != nil {
			r.Error = err.Error()
		}
		all = append(all, r)
		if errors.Is(err, context.Canceled) {
			break
		}
	}
	return all
}

// few lists up to five names, and the number of the others.
func few(names []string) string {
	const most = 5
	names = slices.Clone(names)
	slices.SortFunc(names, cmp.Compare[string])
	text := ""
	for i, name := range names {
		if i == most {
			return fmt.Sprintf("%s and %d more", text, len(names)-most)
		}
		if i > 0 {
			text += ", "
		}
		text += name
	}
	return text
}
