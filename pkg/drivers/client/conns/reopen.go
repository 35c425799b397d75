package conns

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// This file replaces a client that has lost its servers. Some libraries look up the names of their servers only
// once, so only a new client finds a new address.

// pause is the time after a failed attempt to open a client in which there is no other.
const pause = time.Second

// Reopening holds the current client of a library. It is safe for concurrent use.
type Reopening[T any] struct {
	open    func() (T, error)
	discard func(T)
	current atomic.Pointer[T]

	mu     sync.Mutex // is held while a client opens
	closed bool
	failed time.Time // the end of the last attempt that has failed
}

// NewReopening calls open for the first client. discard closes a client, which calls may still use.
func NewReopening[T any](open func() (T, error), discard func(T)) (*Reopening[T], error) {
	first, err := open()
	if err != nil {
		return nil, err
	}
	c := &Reopening[T]{open: open, discard: discard}
	c.current.Store(&first)
	return c, nil
}

// Do calls f with the current client. If lost is true for its error, Do opens a new client and calls f once more. If no
// client can be opened, or ctx has ended, it returns the first error.
func (c *Reopening[T]) Do(ctx context.Context, lost func(error) bool, f func(T) error) error {
	used := c.current.Load()
	err := f(*used)
	if err == nil || !lost(err) {
		return err
	}
	replaced := c.replace(used)
	if !replaced || ctx.Err() != nil {
		return err
	}
	return f(*c.current.Load())
}

// replace reports whether there is a newer client than the used one. Calls that fail together share one attempt.
func (c *Reopening[T]) replace(used *T) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current.Load() != used {
		return true
	}
	if c.closed || time.Since(c.failed) < pause {
		return false
	}
	fresh, err := c.open()
	if err != nil {
		c.failed = time.Now()
		return false
	}
	c.current.Store(&fresh)
	c.discard(*used)
	return true
}

// Close discards the current client. It waits for one that is being opened.
func (c *Reopening[T]) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.discard(*c.current.Load())
}
