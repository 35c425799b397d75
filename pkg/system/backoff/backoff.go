// Package backoff gives the pauses of a loop that tries something again, and sleeps for them.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for the time, and reports whether it has passed before ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Aligned returns the time until the clock next shows a multiple of the period. Polls that pause for this time wake
// their process together, and the wake-up is most of what a small poll costs. It is not for calls of a shared server.
func Aligned(period time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(period).Add(period).Sub(now)
}

// Jitter returns a random time from d/2 to d, so that clients that have failed together do not retry together. d must
// not be negative.
func Jitter(d time.Duration) time.Duration { return d - rand.N(d/2+1) }

// The pauses that replace a declared pause of zero.
const firstUndeclared, longestUndeclared = 10 * time.Millisecond, time.Second

// NonZero returns the pause before a retry, of which the first has the number 1. That is declared, unless declared is
// shorter than a millisecond. Then the pauses double from 10 ms to 1 s, so that a lasting failure floods nobody.
func NonZero(declared time.Duration, retry int) time.Duration {
	if declared >= time.Millisecond {
		return declared
	}
	return min(firstUndeclared<<min(max(retry-1, 0), 10), longestUndeclared)
}

// Exponential returns the pause before a retry, of which the first has the number 1. The pauses start at initial and grow
// by half each time, up to limit. Each is randomly up to 50% shorter or longer.
func Exponential(initial, limit time.Duration, retry int) time.Duration {
	const growth, jitter = 1.5, 0.5
	d := float64(initial)
	for i := 1; i < retry && d < float64(limit); i++ {
		d *= growth
	}
	d = min(d, float64(limit))
	return time.Duration(d * (1 - jitter + 2*jitter*rand.Float64()))
}

// LongestPersistent is the limit of Persistent, before its jitter.
const LongestPersistent = 10 * time.Second

// Persistent returns the pause before a retry of work that must succeed at some time, such as an event or a job.
func Persistent(retry int) time.Duration {
	return Exponential(250*time.Millisecond, LongestPersistent, retry)
}

// Doubling is a series of pauses, each twice as long as the one before. It is not safe for concurrent use.
type Doubling struct {
	// First is the first pause, and Longest limits all of them. Both must be positive.
	First, Longest time.Duration
	// Jitter passes each pause through the function Jitter. Set it if many clients retry the same server.
	Jitter bool

	last time.Duration // without jitter; 0 before the first pause
}

// Next returns the next pause.
func (d *Doubling) Next() time.Duration {
	d.last = min(max(2*d.last, d.First), d.Longest)
	if d.Jitter {
		return Jitter(d.last)
	}
	return d.last
}

// Reset starts the series again with First.
func (d *Doubling) Reset() { d.last = 0 }

// Wait sleeps for the next pause. If ctx ends first, Wait returns its error.
func (d *Doubling) Wait(ctx context.Context) error {
	if !Sleep(ctx, d.Next()) {
		return ctx.Err()
	}
	return nil
}
