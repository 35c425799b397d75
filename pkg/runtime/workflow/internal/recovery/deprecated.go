package recovery

import "context"

// This package is internal, but these methods are released API, because the engine's method Recovery returns the Controller.

// Protect makes sure that a recovery reminder exists for an instance. ctx must end before the instance moves.
//
// Deprecated: Use Guard.Protect.
func (c *Controller) Protect(ctx context.Context, id string, marked bool) error {
	return (&Guard{c: c, id: id, ctx: ctx}).Protect(marked)
}

// Unprotect ends the protection of an instance, unless ctx has ended.
//
// Deprecated: Use Guard.Unprotect.
func (c *Controller) Unprotect(ctx context.Context, id string) {
	(&Guard{c: c, id: id, ctx: ctx}).Unprotect()
}

// Distrust notes that the instance's own recovery reminder may be lost, so that the next Protect creates a new one.
//
// Deprecated: Use Guard.Distrust.
func (c *Controller) Distrust(id string) { (&Guard{c: c, id: id}).Distrust() }

// DeleteReminder deletes a reminder of an instance in the background.
//
// Deprecated: Use Guard.DeleteReminder.
func (c *Controller) DeleteReminder(id, name string) { (&Guard{c: c, id: id}).DeleteReminder(name) }

// Enqueue makes the owner of an instance resend its unfinished work and recreate its reminders.
//
// Deprecated: Use Guard.ReconcileLater.
func (c *Controller) Enqueue(id string) { c.queueFull(id) }

// WriteFailed queues a scan for the time when the store can no longer apply a failed write.
//
// Deprecated: Use Guard.WriteFailed.
func (c *Controller) WriteFailed() { (&Guard{c: c}).WriteFailed() }

// Moved ends the protection of the instances that have left this sidecar. Call drained once their commits have ended.
//
// Deprecated: Use BeginMove.
func (c *Controller) Moved(gone func(id string) bool, handOver bool) (drained func()) {
	m := c.BeginMove(gone, nil, handOver)
	return func() { m.Finish(func() {}) }
}
