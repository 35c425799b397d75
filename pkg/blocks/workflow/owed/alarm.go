package owed

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
)

// Alarm returns when an instance in this phase must be woken, if at all, and whether a pause depends on that. timer is
// its start time or its earliest timer, or nil.
func (p Phase) Alarm(timer *time.Time, attempts failures.Attempts) (due time.Time, endsPause, ok bool) {
	if p.Duty(Pause) == Run {
		due = attempts.FirstDue()
	}
	endsPause = !due.IsZero()
	hasTimer := timer != nil && p.Duty(Timer) == Run
	if hasTimer && (!endsPause || timer.Before(due)) {
		due = *timer
	}
	return due, endsPause, endsPause || hasTimer
}
