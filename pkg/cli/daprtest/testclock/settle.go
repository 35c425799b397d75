package testclock

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// The pauses between two rounds that find work grow from firstPause to longestPause.
	firstPause, longestPause = 250 * time.Microsecond, 20 * time.Millisecond
	// maxListed limits the work that an error lists.
	maxListed = 20
)

// work is work of a process.
type work struct {
	testapi.Work
	process testapi.Process
}

// round is what all processes have responded to one probe. The status has their sums, without work and counts.
type round struct {
	testapi.Status
	work   []work
	counts map[testapi.Process]uint64
}

// held returns the work for which holds is true.
func (r round) held(holds func(work) bool) []work {
	return slices.DeleteFunc(slices.Clone(r.work), func(w work) bool { return !holds(w) })
}

func (c *Clock) ask(ctx context.Context, probe testapi.Probe) (round, error) {
	all, err := c.world.Processes()
	if err != nil {
		return round{}, err
	}
	probe.Offset = c.Offset()
	responses := make([]testapi.Status, len(all))
	testapi.Each(ctx, all, func(ctx context.Context, i int, p testapi.Process) {
		if err := c.world.Call(ctx, p, testapi.StatusPath, probe, &responses[i]); err != nil {
			responses[i].Add(testapi.Workflow, "it does not respond: "+err.Error()) // it may run an activity
		}
	})
	r := round{counts: make(map[testapi.Process]uint64, len(all))}
	awaitTransit := len(probe.Except) > 0 && slices.ContainsFunc(responses, func(s testapi.Status) bool { return s.TimeLimits })
	for i, s := range responses {
		r.counts[all[i]] = s.Count
		if s.InTransit && awaitTransit {
			s.Add(testapi.Workflow, "an activity has just been scheduled, or has just timed out")
		}
		for _, w := range s.Work {
			r.work = append(r.work, work{w, all[i]})
		}
		r.Due(s.Next)
		r.TimerDue(s.NextTimer)
		r.Skipped, r.SkippedCount = append(r.Skipped, s.Skipped...), r.SkippedCount+s.SkippedCount
		r.Firings += s.Firings
		r.Waiters += s.Waiters
		r.Timers += s.Timers
		if s.BusiestFirings > r.BusiestFirings {
			r.Busiest, r.BusiestFirings = s.Busiest, s.BusiestFirings
		}
	}
	return r, ctx.Err()
}

// settle waits for two rounds in a row with the same counts and without work that holds, and returns the second. It
// fails only after a round that has found something, so a time-out of 0 asks whether the world is quiet.
func (c *Clock) settle(ctx context.Context, timeout time.Duration, probe testapi.Probe, holds func(work) bool) (round, error) {
	return c.settleSince(ctx, time.Now(), timeout, probe, holds)
}

// settleSince is settle with a time-out that counts from start.
func (c *Clock) settleSince(ctx context.Context, start time.Time, timeout time.Duration, probe testapi.Probe, holds func(work) bool) (round, error) {
	pauses := backoff.Doubling{First: firstPause, Longest: longestPause}
	var idle map[testapi.Process]uint64 // the counts of the last round, if that has found no work
	var found []work
	for {
		r, err := c.ask(ctx, probe)
		if err != nil {
			return r, err
		}
		held := r.held(holds)
		switch {
		case len(held) > 0:
			idle, found = nil, held
		case idle == nil:
			idle, probe.Retry, probe.Flush = r.counts, false, false
			continue
		case maps.Equal(idle, r.counts):
			return r, nil
		default:
			idle, found = r.counts, nil
		}
		if time.Since(start) >= timeout {
			return r, busy(timeout, found)
		}
		probe.Retry, probe.Flush = only(held, testapi.Waiting), only(held, testapi.Waiting, testapi.Collected)
		if err := pauses.Wait(ctx); err != nil {
			return r, err
		}
	}
}

// only reports whether there is work, and all of it has one of the kinds.
func only(all []work, kinds ...testapi.Kind) bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(w work) bool { return !slices.Contains(kinds, w.Kind) })
}

func busy(timeout time.Duration, found []work) error {
	if len(found) == 0 {
		return fmt.Errorf("%w after %s: new calls or events keep coming", ErrBusy, timeout)
	}
	var lines []string
	for _, w := range found {
		lines = append(lines, w.Line(w.process))
	}
	slices.Sort(lines)
	if lines = slices.Compact(lines); len(lines) > maxListed {
		lines = append(lines[:maxListed], "and more")
	}
	return printable.KeepLines(fmt.Errorf("%w after %s:\n  %s", ErrBusy, timeout, strings.Join(lines, "\n  ")))
}
