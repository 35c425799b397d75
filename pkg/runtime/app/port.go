package app

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// downAfter is how long the port must stay closed until the app is Down. A quicker restart moves no actors.
	downAfter = 3 * time.Second
	// A closed port is probed at the interval fastPoll, or at slowPoll if the app is Down or behind Options.Dial.
	fastPoll, slowPoll = 20 * time.Millisecond, 100 * time.Millisecond
	// newProcessTimeout limits the probe of NoteProcess, which a full listen queue would keep waiting.
	newProcessTimeout = time.Second
)

// portState is what the probes have found out about the app's port.
type portState struct {
	// suspect gets a value at each sign that the port may be closed. It makes Watch probe the port.
	suspect chan struct{}
	// polling is a lock whose wait can be canceled. Its holder polls the closed port for all who wait.
	polling chan struct{}
	// down changes only with mu.
	down atomic.Bool

	mu sync.Mutex
	// closedSince is zero unless the app has listened before, and the last probe has found the port closed.
	closedSince time.Time
}

// Watch keeps the State up to date until ctx ends. Call it once, after WaitListening. It runs WatchRestarts and the health
// checks. After these or a call have found a sign of a closed port, it probes the port until that is open.
func (c *Channel) Watch(ctx context.Context, check RestartCheck) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { c.WatchRestarts(ctx, check) })
	if c.health != nil {
		group.Go(func() { _ = c.health.Run(ctx) }) // Run fails only when ctx ends.
	}
	for backoff.Sleep(ctx, fastPoll) { // The pause limits the probes that a burst of failed calls causes.
		select {
		case <-c.port.suspect:
			c.awaitOpen(ctx)
		case <-ctx.Done():
		}
	}
}

// WaitListening waits until the app accepts connections on its port. After its first return, it also waits for the end
// of a ProtocolMismatch. It fails only if ctx ends.
func (c *Channel) WaitListening(ctx context.Context) error {
	for c.discovered.Load() && c.ProtocolMismatch(ctx) != nil {
		if !backoff.Sleep(ctx, mismatchPoll) {
			return ctx.Err()
		}
	}
	l := c.options.Logger
	waits := c.probePort(ctx) != nil
	if waits {
		l.Info(fmt.Sprintf("application protocol: %s. waiting on port %d.  This will block until the app is listening on that port.", c.options.Protocol, c.options.Port))
		if !c.awaitOpen(ctx) {
			return ctx.Err()
		}
	}
	if wasDiscovered := c.discovered.Swap(true); waits || !wasDiscovered {
		l.Info(fmt.Sprintf("application discovered on port %d", c.options.Port))
		c.changed.fire()
	}
	return nil
}

// Refuses probes the app's port, and reports whether nothing listens on it. An app that is only slow to accept does not count.
func (c *Channel) Refuses(ctx context.Context) bool { return isAway(c.probePort(ctx)) }

// NoteProcess is for a caller to which a process of the app has just connected. If the port is closed, that process has
// not finished its start, so the app is Down without the usual delay.
func (c *Channel) NoteProcess(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, newProcessTimeout)
	defer cancel()
	if c.State() == Up && c.Refuses(ctx) {
		c.noteClosed(0)
	}
}

// awaitOpen polls the port until it is open. It returns false if ctx ends first.
func (c *Channel) awaitOpen(ctx context.Context) bool {
	select {
	case c.port.polling <- struct{}{}:
		defer func() { <-c.port.polling }()
	case <-ctx.Done():
		return false
	}
	for c.probePort(ctx) != nil {
		interval := fastPoll
		if c.options.Dial != nil || c.port.down.Load() {
			interval = slowPoll
		}
		if !backoff.Sleep(ctx, interval) {
			return false
		}
	}
	return true
}

// probePort returns nil if the app listens, and updates the State. A timeout or a lack of file descriptors says nothing
// about the app, and so changes nothing.
func (c *Channel) probePort(ctx context.Context) error {
	var check func(net.Conn) error
	if c.awayBehindProxy.Load() {
		check = staysOpen
	}
	err := c.probe(ctx, check)
	switch {
	case err == nil:
		if check != nil {
			c.awayBehindProxy.Store(false)
		}
		c.noteOpen()
	case isAway(err), isUnknownHost(err):
		c.signalRestart()
		c.noteClosed(downAfter)
	}
	return err
}

func (c *Channel) noteOpen() {
	p := &c.port
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closedSince = time.Time{}
	if wasDown := p.down.Swap(false); wasDown {
		c.options.Logger.Info("the app is listening on " + c.address + " again")
		c.changed.fire()
	}
}

// noteClosed makes the app Down if its port has been closed for a delay.
func (c *Channel) noteClosed(delay time.Duration) {
	if !c.discovered.Load() {
		return
	}
	p := &c.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closedSince.IsZero() || c.gate.Closed() { // The time of a planned stop does not count.
		p.closedSince = time.Now()
	}
	if !p.down.Load() && time.Since(p.closedSince) >= delay {
		p.down.Store(true)
		c.options.Logger.Info(c.Describe(Down) + ", so this replica gets no new work")
		c.changed.fire()
	}
	goroutine.Wake(p.suspect) // Watch must notice when the port opens, also if this result was overtaken by a newer one.
}

// isAway reports whether the error of a probe shows that no app is behind the port.
func isAway(err error) bool { return isRefused(err) || errors.Is(err, errHangsUp) }
