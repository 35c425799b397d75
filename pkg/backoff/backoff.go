// Package backoff gives the pauses of a loop that tries something again.
package backoff

import (
	"context"
	"time"
)

// Doubling is a series of pauses, each twice as long as the one before. It is not safe for concurrent use.
type Doubling struct {
	// First is the first pause, and Longest limits all of them. Both must be positive.
	First, Longest time.Duration

	last time.Duration // 0 before the first pause
}

// Next returns the next pause.
func (d *Doubling) Next() time.Duration {
	d.last = min(max(2*d.last, d.First), d.Longest)
	return d.last
}

// Reset starts the series again with First.
func (d *Doubling) Reset() { d.last = 0 }

// Wait sleeps for the next pause. If ctx ends first, Wait returns its error.
func (d *Doubling) Wait(ctx context.Context) error {
	select {
	case <-time.After(d.Next()):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
