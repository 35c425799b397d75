package placementclient

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// firstRetryDelay and maxRetryDelay bound the backoff delay between two streams. They are short,
	// so that a sidecar finds a new leader among the replicas before its lease ends.
	firstRetryDelay = 20 * time.Millisecond
	maxRetryDelay   = 300 * time.Millisecond
	// quietOutage is how long the client searches for a leader before it logs a warning.
	quietOutage = 5 * time.Second
)

var errStopped = errors.New("the sidecar is shutting down")

// Run keeps a stream to placement until ctx ends. It then calls Lost and tells placement that
// this sidecar serves no more. Call it once.
func (c *Client) Run(ctx context.Context) {
	select {
	case <-c.wanted:
	case <-ctx.Done():
		return
	}
	var probing sync.WaitGroup
	defer probing.Wait()
	if c.o.Checker != nil {
		probing.Go(func() { c.probeStoreInOutages(ctx) })
	}
	delays := &backoff.Doubling{First: firstRetryDelay, Longest: maxRetryDelay, Jitter: true}
	c.searchingSince = time.Now()
	for ctx.Err() == nil {
		c.runLease(ctx, delays)
	}
}

// runLease opens one stream after the other for as long as a lease lasts, and at least one.
func (c *Client) runLease(running context.Context, delays *backoff.Doubling) {
	ctx, end := context.WithCancelCause(running)
	defer end(nil)
	l := &lease{timer: time.AfterFunc(time.Hour, func() { end(errLeaseEnded) }), running: running.Done()}
	l.timer.Stop() // until the terms are known
	defer l.timer.Stop()
	for {
		worked, err := c.runStream(ctx, l)
		if ctx.Err() != nil {
			err = l.cause(ctx)
		}
		if worked {
			delays.Reset()
			c.searchingSince = time.Now()
		}
		if !c.warned && running.Err() == nil && time.Since(c.searchingSince) > quietOutage {
			c.warned = true
			c.o.Log.Warn(fmt.Sprintf("no actor tables from placement yet; still trying: %v", err))
		}
		if ctx.Err() != nil || !c.view.Load().outlastsStream() {
			c.lose(err)
			_ = delays.Wait(running) // Run checks the context
			return
		}
		c.o.Log.Debug(fmt.Sprintf("searching for placement's leader while the lease lasts: %v", err))
		_ = delays.Wait(ctx) // the next stream fails at once
	}
}

// lease ends a context when it expires.
type lease struct {
	timer   *time.Timer
	running <-chan struct{} // closed when Run has to end
}

// cause says why a context of the lease has ended.
func (l *lease) cause(ctx context.Context) error {
	select {
	case <-l.running:
		return errStopped
	default:
		return context.Cause(ctx)
	}
}

// extend moves the end of the lease in a view that is being edited.
func (l *lease) extend(v *view, until time.Time) {
	v.expires = until
	l.timer.Reset(time.Until(until))
}

// drop discards the tables, so that the sidecar stops serving. Any goroutine may call it.
func (c *Client) drop(reason error) {
	c.change(func(v *view) {
		*v = view{
			types: v.types, leaving: v.leaving, losing: v.losing || v.unlocked, former: v.former, replaced: v.replaced,
			reason: reason, outage: c.outageAfter(v),
		}
	})
}

// lose discards the tables, and calls Options.Lost to deactivate the actors.
func (c *Client) lose(reason error) {
	c.drop(reason)
	c.changed()
	if !c.view.Load().losing {
		return
	}
	if !errors.Is(reason, errStopped) {
		c.warned = true
		c.o.Log.Warn(fmt.Sprintf("lost placement, so actors do not work until it is back: %v", reason))
	}
	if c.o.Lost != nil {
		c.o.Lost(reason)
	}
	c.change(func(v *view) { v.losing = false })
}

func (c *Client) changed() {
	if c.o.Changed != nil {
		c.o.Changed()
	}
}
