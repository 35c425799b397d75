package testclock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// lookEvery is how often SkipTime looks for a client that waits.
	lookEvery = 25 * time.Millisecond
	// callPatience is how long SkipTime waits for a call or an event, which may be what waits for the workflow. While no
	// workflow has a timer, it waits as long for the test to raise an event.
	callPatience = 2 * time.Second
	// holdAtMost is how long SkipTime keeps Jump waiting while an activity runs.
	holdAtMost = 50 * time.Millisecond
)

// SkipTime moves the clock from one due time to the next while a client waits for a workflow and nothing runs, until
// ctx ends. When it has to stop for as long as these clients wait, or skips firings, it calls warn with the reason.
func (c *Clock) SkipTime(ctx context.Context, warn func(error)) {
	s := skipper{clock: c, warn: warn}
	for ctx.Err() == nil {
		r, err := c.ask(ctx, testapi.Probe{OnlyWaiters: true})
		switch {
		case err != nil:
		case r.Waiters == 0 && len(r.work) == 0: // an instance at work does not count its waiters
			s = skipper{clock: c, warn: warn}
		case r.Waiters > 0 && !s.stopped:
			if err := s.skip(ctx); err != nil && ctx.Err() == nil {
				s.stopped = true
				warn(fmt.Errorf("time is not skipped for the workflows that clients wait for: %w", err))
			}
		}
		backoff.Sleep(ctx, lookEvery)
	}
}

// skipper is the state of SkipTime while clients wait without a break.
type skipper struct {
	clock   *Clock
	warn    func(error)
	steps   int
	stopped bool
	// extended says that frequent firings have been skipped.
	extended bool
	// since has the time from which each round has found some running work.
	since map[work]time.Time
	// timerless is the time from which no workflow has had a timer, or zero.
	timerless time.Time
	// flush says that only batches have held up the last step.
	flush bool
}

// skip makes steps for as long as it can.
func (s *skipper) skip(ctx context.Context) error {
	for {
		if moved, err := s.step(ctx); !moved {
			return err
		}
	}
}

func (s *skipper) step(ctx context.Context) (moved bool, err error) {
	c := s.clock
	release, err := c.Hold(ctx)
	if err != nil {
		return false, err
	}
	defer release()
	r, err := c.settle(ctx, holdAtMost, testapi.Probe{Flush: s.flush}, s.holds)
	since := make(map[work]time.Time)
	for _, w := range r.work {
		if since[w] = s.since[w]; since[w].IsZero() {
			since[w] = time.Now()
		}
	}
	s.since, s.flush = since, only(r.held(s.holds), testapi.Collected)
	switch {
	case errors.Is(err, ErrBusy):
		return false, nil
	case err != nil || r.Waiters == 0 || r.Next.IsZero():
		return false, err
	case s.expectsEvent(r):
		return false, nil
	case s.steps == c.maxSteps:
		err = s.skipFrequent(ctx, r)
		return err == nil, err
	case time.Until(r.Next) > maxOffset:
		return false, fmt.Errorf("%w to %s: it can be at most 100 years ahead", ErrInvalid, r.Next.UTC().Format(time.RFC3339))
	}
	s.steps++
	err = c.step(ctx, r.Next, maxOffset)
	return err == nil, err
}

// skipFrequent is called when the steps are used up. Once in a wait, it skips the frequent firings before the next timer
// of a workflow, and allows as many steps again.
func (s *skipper) skipFrequent(ctx context.Context, r round) error {
	var skipped Skipped
	if !s.extended && !r.NextTimer.IsZero() && time.Until(r.NextTimer) <= maxOffset {
		if _, err := skipped.fit(func(p testapi.Probe) (round, error) {
			p.Until = r.NextTimer
			return s.clock.settle(ctx, DefaultTimeout, p, s.holds)
		}); err != nil {
			return err
		}
	}
	if skipped.Count == 0 {
		return fmt.Errorf("%w: they have not ended after %d due times%s", ErrTooMany, s.steps, s.clock.andNext(ctx, r))
	}
	s.steps, s.extended = 0, true
	s.warn(errors.New(skipped.String()))
	return nil
}

// expectsEvent reports whether only an event can end the wait, and the test may be about to raise it. After that, the
// likely sender is a job or a reminder.
func (s *skipper) expectsEvent(r round) bool {
	if r.Timers > 0 {
		s.timerless = time.Time{}
		return false
	}
	if s.timerless.IsZero() {
		s.timerless = time.Now()
	}
	return time.Since(s.timerless) < callPatience
}

func (s *skipper) holds(w work) bool {
	since, known := s.since[w]
	return w.Kind != testapi.Waiting && (w.Kind != testapi.Running || !known || time.Since(since) < callPatience)
}
