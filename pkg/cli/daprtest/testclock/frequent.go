package testclock

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Skipped lists the jobs, reminders, timers and cron bindings that have fired only at their last due time in a jump.
type Skipped struct {
	// Names has at most testapi.MaxSkipped of them, sorted, and Count counts them all.
	Names []string `json:"names"`
	Count int      `json:"count"`
}

// String says what was skipped, in one sentence.
func (s Skipped) String() string {
	const listed = 5
	names := strings.Join(s.Names[:min(len(s.Names), listed)], ", ")
	if s.Count > listed {
		names += fmt.Sprintf(" and %d more", s.Count-listed)
	}
	return fmt.Sprintf("To stay within %d firings, all but the last due firing were skipped for %s", testapi.MaxFirings, names)
}

// fit brings a jump within testapi.MaxFirings, and notes what it skips for that: the schedules with more than 1,000
// firings, or if that is not enough, those with more than 100, 10 or 1. After ErrTooMany, it has skipped nothing.
// settle completes the probe with the end of the jump.
func (s *Skipped) fit(settle func(testapi.Probe) (round, error)) (r round, err error) {
	for _, above := range []int{0, 1000, 100, 10, 1} {
		if r, err = settle(testapi.Probe{SkipAbove: above}); err != nil {
			return r, err
		}
		if r.Firings > testapi.MaxFirings {
			continue
		}
		if r.SkippedCount == 0 {
			return r, nil
		}
		names := slices.Sorted(slices.Values(append(s.Names, r.Skipped...)))
		s.Names, s.Count = names[:min(len(names), testapi.MaxSkipped)], s.Count+r.SkippedCount
		return settle(testapi.Probe{SkipAbove: above, Skip: true})
	}
	return r, fmt.Errorf("%w: more than %d jobs, reminders and timers are due, such as %s: advance by less", ErrTooMany, testapi.MaxFirings, r.Busiest)
}
