package testapi

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"
)

// ClockPath takes the offset in nanoseconds. Timers notice it at the next request for StatusPath, so that all
// processes have the new time before one acts on it.
const ClockPath = "/clock"

// Clock is the real time plus an offset that only grows. Its timers measure real time: a part with a timer that must
// follow a jump sets it again in its Probe, or uses SleepUntil.
type Clock struct {
	clock.RealClock
	offset atomic.Int64

	mu     sync.Mutex
	woken  int64         // the offset that the sleepers know
	jumped chan struct{} // closed when they must look again; nil without sleepers
}

// Clock returns the clock of the world. A nil Mode has the real one.
func (m *Mode) Clock() clock.WithTickerAndDelayedExecution {
	if m == nil {
		return clock.RealClock{}
	}
	return &m.clock
}

// Now returns the time of the world. A nil Mode has the real time.
func (m *Mode) Now() time.Time {
	if m == nil {
		return time.Now()
	}
	return m.clock.Now()
}

// Now returns the time of the world.
func (c *Clock) Now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

// Since returns the time of the world that has passed since t.
func (c *Clock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

func (c *Clock) set(offset time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset.Store(max(c.offset.Load(), int64(offset)))
}

func (c *Clock) wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if offset := c.offset.Load(); offset != c.woken && c.jumped != nil {
		close(c.jumped)
		c.woken, c.jumped = offset, nil
	}
}

func (c *Clock) nextJump() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.jumped == nil {
		c.jumped = make(chan struct{})
	}
	return c.jumped
}

// SleepUntil waits for a time of the world, and reports whether it has come before ctx has ended.
func (m *Mode) SleepUntil(ctx context.Context, t time.Time) bool {
	for ctx.Err() == nil {
		jumped := m.clock.nextJump()
		left := t.Sub(m.clock.Now())
		if left <= 0 {
			return true
		}
		select {
		case <-time.After(left):
		case <-jumped:
		case <-ctx.Done():
		}
	}
	return false
}

// The first QuickRetries retries of a call or an event come after QuickPause at the latest.
const (
	QuickRetries = 20
	QuickPause   = 5 * time.Millisecond
)

// Pause returns the pause before a retry in place of the usual one. The first retry has the number 1. A nil Mode
// returns the usual one.
func (m *Mode) Pause(retry int, usual time.Duration) time.Duration {
	if m == nil || retry > QuickRetries {
		return usual
	}
	return min(usual, QuickPause)
}
