package recovery

import "context"

// The deprecated methods in this file must stay although the package is internal. The workflow engine's public method
// Recovery returns the Controller, so code outside this module can call them.

// Protect makes sure that a reminder exists which makes another sidecar resume the instance if this sidecar crashes.
// The caller must cancel ctx before placement moves the instance to another sidecar.
//
// Deprecated: Use Guard.Protect.
func (c *Controller) Protect(ctx context.Context, id string, marked bool) error {
	return (&Guard{c: c, id: id, ctx: ctx}).Protect(marked)
}

// Unprotect notes that an instance has no work left to resume after a crash, and deletes the instance's own recovery
// reminder. It does nothing if ctx has ended.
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
func (c *Controller) Enqueue(id string) { c.QueueFull(id) }

// WriteFailed handles a write that returned an error, but that the state store may still apply. It schedules a scan of
// the store for after the write's deadline, to find and dispatch any work that the write has added.
//
// Deprecated: Use Guard.WriteFailed.
func (c *Controller) WriteFailed() { (&Guard{c: c}).WriteFailed() }

// Moved gives up this sidecar's responsibility for recovering the instances that placement has moved to other sidecars.
// Call drained once their writes to the store have ended. With handOver, drained asks the new owners to resume them.
//
// Deprecated: Use BeginMove.
func (c *Controller) Moved(gone func(id string) bool, handOver bool) (drained func()) {
	m := c.BeginMove(gone, nil, handOver)
	return func() { m.Finish(func() {}) }
}
