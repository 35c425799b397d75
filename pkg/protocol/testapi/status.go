package testapi

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// StatusPath takes a Probe, starts what is due, and responds with a Status.
const StatusPath = "/status"

// MaxFirings is how often jobs, reminders, timers and cron bindings may fire in one jump.
const MaxFirings = 10_000

// maxWork limits the entries of each Kind in a Status.
const maxWork = 20

// Probe asks a process what it does.
type Probe struct {
	// Offset is how far the test's clock is ahead of the real time. It is negative after a start in the past.
	Offset time.Duration `json:"offset"`
	// Until asks for Status.Firings, unless it is zero.
	Until time.Time `json:"until,omitzero"`
	// SkipAbove makes each Series with more firings than this up to Until count as one, and lists it in Status.Skipped.
	// 0 skips nothing.
	SkipAbove int `json:"skipAbove,omitempty"`
	// Skip moves each such Series to its last firing up to Until.
	Skip bool `json:"skip,omitempty"`
	// Retry ends the pauses of the events that are Waiting.
	Retry bool `json:"retry,omitempty"`
	// Flush sends the events that are Collected.
	Flush bool `json:"flush,omitempty"`
	// Except has texts. Work whose Line contains one of them is reported as Waiting.
	Except []string `json:"except,omitempty"`
	// OnlyWaiters allows a part to leave out what is costly, because only Status.Waiters is read.
	OnlyWaiters bool `json:"onlyWaiters,omitempty"`
}

// Prober is a part of a process that has work in the background, or times at which something is due.
type Prober interface {
	// Probe starts what is due by the clock, and adds to the status. It is called only in test mode, concurrently,
	// and may block until ctx ends.
	//
	// Work must be reported without a gap, from the moment at which it is due or its sender stops to report it, until
	// all that it causes is reported by others. Whatever begins must raise Status.Count.
	Probe(ctx context.Context, p Probe, s *Status)
}

// Kind says what waits for some work.
type Kind string

// All kinds of work keep the world from being quiet.
const (
	// Running is a call, an event or a firing. The clock does not jump until it has ended.
	Running Kind = "running"
	// Workflow is a turn, an activity or the firing of a timer. It is like Running, but cannot be what waits for a workflow.
	Workflow Kind = "workflow"
	// Collected is an event of a bulk subscription that waits for more. It is like Running, but is sent when nothing else runs.
	Collected Kind = "collected"
	// Waiting keeps failing or cannot go on. The clock may jump.
	Waiting Kind = "waiting"
)

// Work is something that is not finished.
type Work struct {
	Kind Kind `json:"kind"`
	// What is a sentence, such as "the call GET /orders runs".
	What string `json:"what"`
}

// Line describes the work of a process to users.
func (w Work) Line(of Process) string { return printable.Line(of.String() + ": " + w.What) }

// Status says what a process does. The world was idle at some moment if all processes report no work twice in a row,
// each with the same Count.
type Status struct {
	Work []Work `json:"work,omitempty"`
	// Count grows whenever work begins.
	Count uint64 `json:"count"`
	// Next is the earliest time at which something is due, or zero.
	Next time.Time `json:"next,omitzero"`
	// Firings counts what is planned up to Probe.Until. The count may stop above MaxFirings.
	Firings int `json:"firings,omitempty"`
	// Busiest names what has the most of them, and BusiestFirings is its part.
	Busiest        string `json:"busiest,omitempty"`
	BusiestFirings int    `json:"busiestFirings,omitempty"`
	// Skipped names the first MaxSkipped of what Probe.SkipAbove selects, and SkippedCount counts it all.
	Skipped      []string `json:"skipped,omitempty"`
	SkippedCount int      `json:"skippedCount,omitempty"`
	// Waiters counts the clients that wait for a workflow.
	Waiters int `json:"waiters,omitempty"`
	// Timers counts the timers and start times of workflows that are due later.
	Timers int `json:"timers,omitempty"`
	// NextTimer is the earliest of them, or zero.
	NextTimer time.Time `json:"nextTimer,omitzero"`
	// TimeLimits says that activities of the process have a time limit, and InTransit that an activity, or its failure at
	// the limit, may be on its way. A jump waits for that in spite of Probe.Except, because it could miss a due time.
	TimeLimits bool `json:"timeLimits,omitempty"`
	InTransit  bool `json:"inTransit,omitempty"`

	process Process
	except  []string // Probe.Except
}

// Add adds work, unless the status has enough of its kind.
func (s *Status) Add(kind Kind, what string) {
	if slices.ContainsFunc(s.except, func(text string) bool { return strings.Contains(Work{What: what}.Line(s.process), text) }) {
		kind = Waiting
	}
	n := 0
	for _, w := range s.Work {
		if w.Kind == kind {
			n++
		}
	}
	if n < maxWork {
		s.Work = append(s.Work, Work{kind, what})
	}
}

// Due notes a time at which something is due. It ignores the zero time.
func (s *Status) Due(t time.Time) {
	if !t.IsZero() && (s.Next.IsZero() || t.Before(s.Next)) {
		s.Next = t
	}
}

// TimerDue notes the time of a workflow's timer in NextTimer. It ignores the zero time.
func (s *Status) TimerDue(t time.Time) {
	if !t.IsZero() && (s.NextTimer.IsZero() || t.Before(s.NextTimer)) {
		s.NextTimer = t
	}
}
