// Package testclock moves the clock of all processes of "dapr test", and waits until they are quiet.
//
// It asks each process what it does. A sender reports its work until the receiver has it, and each process counts what
// begins. So when two rounds in a row find no work and the same counts, there was a moment between them at which
// nothing ran anywhere. The clock moves only after such a moment, and only up to the next time at which something is
// due.
package testclock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// DefaultTimeout is the time-out of Quiet and Jump for callers whose user has named none.
	DefaultTimeout = 30 * time.Second
	// maxOffset is how far the clock can be ahead. Workflows count nanoseconds in 64 bits.
	maxOffset = 36_500 * 24 * time.Hour
	// firstYear is the earliest start. Stores take times around 1970 for missing ones.
	firstYear = 1980
)

var (
	// ErrInvalid is in the error for a duration that cannot be used.
	ErrInvalid = errors.New("the clock cannot advance")
	// ErrStart is in the error for a start time that cannot be used.
	ErrStart = errors.New("the clock cannot start")
	// ErrTooMany is in the error for a jump with more than testapi.MaxFirings firings that cannot be skipped.
	ErrTooMany = errors.New("too many firings")
	// ErrBusy is in the error after a time-out. That error lists what is going on.
	ErrBusy = errors.New("not idle")
)

// Clock is the clock of a world, which must have only one. It is safe for concurrent use.
type Clock struct {
	world  *testapi.World
	offset atomic.Int64
	// moving is full while somebody may change offset.
	moving chan struct{}
	// maxSteps limits the due times of a jump, and those that are skipped for one wait.
	maxSteps int
}

// New returns the clock of a new world.
func New(w *testapi.World) *Clock {
	return &Clock{world: w, moving: make(chan struct{}, 1), maxSteps: testapi.MaxFirings}
}

// NewAt is New for a clock that starts at a time, which may be in the past. No process may have joined the world. The error
// wraps ErrStart if the time is out of range.
func NewAt(w *testapi.World, start time.Time) (*Clock, error) {
	offset := time.Until(start)
	if start.Year() < firstYear || offset > maxOffset {
		return nil, fmt.Errorf("%w at %s: choose a time from the year %d up to 100 years from now", ErrStart, start.Format(time.RFC3339), firstYear)
	}
	if err := w.RecordOffset(offset); err != nil {
		return nil, fmt.Errorf("record the time: %w", err)
	}
	c := New(w)
	c.offset.Store(int64(offset))
	return c, nil
}

// Offset returns how far the world is ahead of the real time. It is negative after a start in the past.
func (c *Clock) Offset() time.Duration { return time.Duration(c.offset.Load()) }

// Now returns the time of the world.
func (c *Clock) Now() time.Time { return time.Now().Round(0).Add(c.Offset()) }

// Hold waits for a running jump, and keeps the clock from jumping until release is called. It fails when ctx ends.
func (c *Clock) Hold(ctx context.Context) (release func(), err error) {
	select {
	case c.moving <- struct{}{}:
		return func() { <-c.moving }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Quiet returns when no event, call or activity runs or waits. It does not move the clock. After the time-out, the
// error wraps ErrBusy.
func (c *Clock) Quiet(ctx context.Context, timeout time.Duration) error {
	_, err := c.settle(ctx, timeout, testapi.Probe{}, func(work) bool { return true })
	return err
}

// Idle is Quiet that does not wait for what keeps failing or cannot go on, and sends unfinished batches at once.
// The time-out counts from start.
func (c *Clock) Idle(ctx context.Context, start time.Time, timeout time.Duration) error {
	_, err := c.settleSince(ctx, start, timeout, testapi.Probe{Flush: true}, func(w work) bool { return w.Kind != testapi.Waiting })
	return err
}

// Jump moves the clock forward. It stops at each time at which something is due, and goes on when all that this
// has caused is done. The time-out is for each of these waits, and for one before the first step. It does not wait
// for work whose line in the error after a time-out would contain one of the texts in except.
//
// Nothing is skipped in a jump with up to testapi.MaxFirings firings. In a longer one, the most frequent schedules fire
// only at their last due time. skipped names them, also with an error.
//
// After ErrInvalid, the clock has not moved. That also holds for ErrTooMany if the firings were planned at the start.
// Otherwise the error says how far it has moved.
func (c *Clock) Jump(ctx context.Context, by, timeout time.Duration, except ...string) (skipped Skipped, err error) {
	if by < 0 {
		return skipped, fmt.Errorf("%w by %s: it only goes forward, so give a positive duration", ErrInvalid, by)
	}
	if slices.ContainsFunc(except, func(text string) bool { return strings.TrimSpace(text) == "" }) {
		return skipped, fmt.Errorf(`%w: an entry of except is empty: name the work that may keep running, such as "activity charge"`, ErrInvalid)
	}
	release, err := c.Hold(ctx)
	if err != nil {
		return skipped, err
	}
	defer release()
	start := c.Offset()
	if by > maxOffset-start {
		return skipped, fmt.Errorf("%w by %s: it can be at most 100 years ahead", ErrInvalid, by)
	}
	if err = c.advance(ctx, start+by, timeout, except, &skipped); err == nil {
		return skipped, nil
	}
	if errors.Is(err, ErrBusy) {
		err = printable.KeepLines(fmt.Errorf("%w\nTo advance without waiting for some of this work, give a part of its line as except", err))
	}
	if moved := c.Offset() - start; moved > 0 {
		return skipped, fmt.Errorf("the clock has advanced by %s of %s: %w", moved.Round(time.Millisecond), by, err)
	}
	return skipped, fmt.Errorf("the clock has not advanced: %w", err)
}

func (c *Clock) advance(ctx context.Context, target, timeout time.Duration, except []string, skipped *Skipped) error {
	holds := func(w work) bool { return w.Kind != testapi.Waiting }
	// fit skips as much as the rest of the jump needs.
	fit := func() (round, error) {
		return skipped.fit(func(p testapi.Probe) (round, error) {
			p.Until, p.Except = time.Now().Add(target), except
			return c.settle(ctx, timeout, p, holds)
		})
	}
	r, err := fit()
	for steps, extended := 0, false; err == nil && c.Offset() < target; steps++ {
		if steps >= c.maxSteps && !r.Next.IsZero() && time.Until(r.Next) <= target {
			// The jump itself may have started a frequent schedule, which the first forecast could not know.
			before := skipped.Count
			if !extended {
				if r, err = fit(); err != nil {
					return err
				}
			}
			if skipped.Count == before {
				return fmt.Errorf("%w: the advance has stopped after %d due times%s: advance by less", ErrTooMany, steps, c.andNext(ctx, r))
			}
			steps, extended = 0, true
		}
		if err = c.step(ctx, r.Next, target); err == nil {
			r, err = c.settle(ctx, timeout, testapi.Probe{Except: except}, holds)
		}
	}
	return err
}

// andNext names what is due next, as the end of a sentence, if that is known.
func (c *Clock) andNext(ctx context.Context, last round) string {
	if r, _ := c.ask(ctx, testapi.Probe{Until: last.Next}); r.Busiest != "" { // the name is only a help
		return ", and " + r.Busiest + " is due next"
	}
	return ""
}

// step moves the clock to next, which may be zero, but not beyond an offset. The caller holds the clock.
func (c *Clock) step(ctx context.Context, next time.Time, offset time.Duration) error {
	if !next.IsZero() {
		offset = min(offset, time.Until(next))
	}
	if offset <= c.Offset() { // it has come by itself
		return nil
	}
	if err := c.world.RecordOffset(offset); err != nil {
		return fmt.Errorf("record the time: %w", err)
	}
	all, err := c.world.Processes()
	// The scheduler may notice the new time by itself, so it learns it last. A process that does not respond learns it
	// from the next probe, whose failure is reported.
	for _, service := range []bool{false, true} {
		testapi.Each(context.WithoutCancel(ctx), all, func(ctx context.Context, _ int, p testapi.Process) {
			if service == (p.AppID == "") {
				_ = c.world.Call(ctx, p, testapi.ClockPath, offset, nil)
			}
		})
	}
	c.offset.Store(int64(offset)) // only now, because a probe with it starts what is due
	return err
}
