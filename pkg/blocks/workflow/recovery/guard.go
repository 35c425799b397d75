package recovery

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
)

// Guard is the handle with which a workflow instance in memory turns its crash recovery on (Protect) and off
// (Unprotect). A closed Guard can do neither. So if an instance moves to another sidecar and returns, a goroutine left
// over from before the move cannot turn off the recovery that the reloaded instance needs.
type Guard struct {
	c      *Controller
	id     string
	ctx    context.Context //nolint:containedctx // ends when the guard is closed
	cancel context.CancelFunc
}

// Guard returns the handle for an instance that the engine brings into memory, and a context that ends when the handle
// or the controller is closed.
func (c *Controller) Guard(id string) (Guard, context.Context) {
	ctx, cancel := context.WithCancel(c.ctx)
	return Guard{c: c, id: id, ctx: ctx, cancel: cancel}, ctx
}

// Close cancels the guard's context, and is idempotent. It leaves the instance's crash-recovery reminder in place,
// because the instance's activities still run after the instance is evicted from memory.
func (g *Guard) Close() { g.cancel() }

// Protect makes sure that a recovery reminder exists for the instance, so that another sidecar takes over if this one
// dies.
//
// marked says that the instance's stored record already has the Working flag, by which any scan of the store finds
// unfinished work. If such an instance already relies on the reminder that the sidecar's instances share, Protect does
// not call the scheduler. The instance can therefore continue while the scheduler is down.
func (g *Guard) Protect(marked bool) error {
	c := g.c
	var old protection
	covered := false
	c.update(g.id, func(p *protection) {
		p.firings = 0
		old = *p
		covered = p.trusted || p.name == "" && marked
	})
	if covered {
		return nil
	}
	defer c.hold()()
	name, err := c.createReminder(g.ctx, g.id, old.name != "")
	if err != nil {
		return err
	}
	if old.name != "" {
		g.DeleteReminder(old.name)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if g.ctx.Err() != nil {
		return host.ErrMoved
	}
	c.protected[g.id] = protection{name: name, trusted: name != ""}
	return nil
}

// Distrust notes that the instance's own recovery reminder may have been deleted, for example by another owner. The
// next Protect then creates a new reminder.
func (g *Guard) Distrust() { g.c.update(g.id, func(p *protection) { p.trusted = false }) }

// Unprotect notes that the instance has no work left to resume after a crash, and deletes its own recovery reminder.
func (g *Guard) Unprotect() {
	c := g.c
	c.mu.Lock()
	p, ok := c.protected[g.id]
	ok = ok && g.ctx.Err() == nil
	if ok {
		delete(c.protected, g.id)
		c.lastUsed = time.Now()
	}
	c.mu.Unlock()
	if ok && p.name != "" {
		g.DeleteReminder(p.name)
	}
}

// DeleteReminder deletes a reminder of the instance in the background. A firing before the deletion is harmless.
func (g *Guard) DeleteReminder(name string) {
	g.c.start()
	g.c.deletions.add(task{kind: deleteReminder, id: g.id, reminder: name}, 0)
}

// ReconcileLater queues a task that makes the instance's owner, which may be another sidecar by then, resend the
// unfinished work and recreate the reminders.
func (g *Guard) ReconcileLater() { g.c.QueueFull(g.id) }

// WriteFailed handles a write to the state store whose outcome is unknown, such as one that timed out. The store may
// still apply the write, and nobody would dispatch the activities or messages that it adds. So WriteFailed schedules a
// scan of the store for at least CommitTimeout later, when the outcome is final. Until then the sidecar keeps its
// crash-recovery reminder, which stops the app from scaling to zero.
func (g *Guard) WriteFailed() {
	c := g.c
	c.mu.Lock()
	delay := max(CommitTimeout, time.Until(c.earliestScan))
	c.mu.Unlock()
	c.add(task{kind: scanOwn}, delay)
}
