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

	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
)

// Level is the severity of a finding.
type Level = finding.Level

// The levels.
const (
	OK      = finding.OK
	Info    = finding.Info    // needs no action
	Warning = finding.Warning // works, but has or will have a problem
	Error   = finding.Error   // does not work
)

// Finding is a result of a check.
type Finding = finding.Finding

func okay(format string, args ...any) Finding    { return newFinding(OK, format, args) }
func info(format string, args ...any) Finding    { return newFinding(Info, format, args) }
func warn(format string, args ...any) Finding    { return newFinding(Warning, format, args) }
func problem(format string, args ...any) Finding { return newFinding(Error, format, args) }

// newFinding takes an error among args for the cause.
func newFinding(level Level, format string, args []any) Finding {
	f := Finding{Level: level, Found: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			f = because(err, f)
		}
	}
	return f
}

// because names the error from which the finding follows. examine discards the finding if that is a timeout or a
// cancellation.
func because(err error, f Finding) Finding {
	f.Interruption = interruptionBy(err)
	return f
}

// ofSilence keeps a finding whose cause is a timeout, because it says only that a process does not respond.
func ofSilence(f Finding) Finding { return because(nil, f) }

// unchecked marks a finding which says that something could not be examined. what names it in the report's last line.
func unchecked(what string, f Finding) Finding {
	f.NotChecked = what
	return f
}

// Summary counts findings by level.
type Summary struct {
	OK       int `json:"ok"`
	Infos    int `json:"infos"`
	Warnings int `json:"warnings"`
	Errors   int `json:"errors"`
	// NotChecked counts the findings about something that could not be examined, whatever their level.
	NotChecked int `json:"notChecked"`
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
		if f.NotChecked != "" {
			s.NotChecked++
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
		repair := f.Repair()
		if repair == nil {
			continue
		}
		done, err := repair(ctx)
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
