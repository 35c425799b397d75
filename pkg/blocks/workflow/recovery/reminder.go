package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

const (
	// reminderTrust is how long after its last firing the sidecar's crash-recovery reminder is assumed to exist.
	reminderTrust = 5 * Interval
	// maxReminderActors limits the search for an actor to hold the sidecar's crash-recovery reminder. The reminder must
	// fire at this sidecar, so the actor IDs "0", "1", … are tried until placement assigns one here. With 5 replicas,
	// that takes about 5 tries.
	maxReminderActors = 10_000
	// deleteTimeout limits how long the deletion of the sidecar's crash-recovery reminder delays a shutdown.
	deleteTimeout = time.Second
	// secondScanAfter is how long after a sidecar's apparent crash the store is scanned a second time for unfinished
	// work. A sidecar that was only paused can still complete a write that the first scan has missed. By the second
	// scan, every such write has been applied or has timed out.
	secondScanAfter = 2 * CommitTimeout

	sidecarPrefix    = reservedactor.RecoveryPrefix + "sidecar-"
	secondScanPrefix = reservedactor.RecoveryPrefix + "again-"
)

// sidecarReminder is the one crash-recovery reminder for all workflows of a sidecar. It belongs to an actor that
// placement gives to this sidecar, so it fires here while the sidecar lives. After a crash it fires at another replica,
// which takes over.
type sidecarReminder struct {
	// current is the reminder in use. retired is the previous reminder, which is remembered so that a late firing is not
	// mistaken for the reminder of a dead sidecar.
	current, retired reminderID
	// confirmed is when the sidecar's crash-recovery reminder was last known to exist, because it was created or fired.
	// confirmed is zero once placement has moved the reminder's actor to another sidecar, which may delete the
	// reminder.
	confirmed time.Time
}

// reminderID identifies a sidecar's crash-recovery reminder in the scheduler. The zero value means no reminder.
type reminderID struct{ actor, name string }

// HandleSharedReminder handles the firing of a crash-recovery reminder that covers all instances of one sidecar. If the
// reminder is this sidecar's, the firing only confirms that the scheduler still has it. An unknown reminder means that
// another sidecar may have died, so the whole app is scanned for unfinished work, immediately and again after
// secondScanAfter.
func (c *Controller) HandleSharedReminder(ctx context.Context, actorID, name string) error {
	fired := reminderID{actorID, name}
	c.mu.Lock()
	known := c.reminder
	// A firing normally confirms that this sidecar's crash-recovery reminder still exists. That does not hold if the
	// reminder's actor has been on another host in the meantime (confirmed is zero). That host may have received the
	// reminder too, and may be about to delete it.
	if fired == known.current && !known.confirmed.IsZero() {
		c.reminder.confirmed = time.Now()
	}
	c.mu.Unlock()
	switch fired {
	case known.current:
		// If the sidecar's work ended while its crash-recovery reminder was still being created, runLoop went to sleep
		// without deleting the reminder. Wake the loop, so that it deletes a reminder that is no longer needed.
		c.wakeLoop()
		return nil
	case known.retired:
		c.deleteShared(fired)
		return nil
	}
	defer c.hold()()
	if err := c.ensureReminder(ctx); err != nil {
		return err
	}
	c.add(task{kind: scanApp}, 0)
	suffix, periodic := strings.CutPrefix(name, sidecarPrefix)
	if !periodic {
		return nil
	}
	if err := c.o.Shared.Create(ctx, Reminder{ActorID: actorID, Name: secondScanPrefix + suffix, Due: c.o.Clock.Now().Add(secondScanAfter)}); err != nil {
		return err
	}
	c.deleteShared(fired)
	return nil
}

// hold keeps the sidecar's crash-recovery reminder from being deleted as idle until release is called.
func (c *Controller) hold() (release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holds++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.holds--
		c.lastUsed = time.Now()
		c.wakeLoop()
	}
}

// keepReminder makes sure that the sidecar's crash-recovery reminder exists while tasks are queued or an instance
// relies on that reminder.
func (c *Controller) keepReminder() {
	needed := !c.queue.isEmpty()
	c.mu.Lock()
	for _, p := range c.protected {
		if needed = needed || p.name == ""; needed {
			break
		}
	}
	c.mu.Unlock()
	var err error
	if needed {
		err = c.ensureReminder(c.ctx)
	}
	// Two failures to create the crash-recovery reminder are expected, and are not shown to users: the sidecar is
	// shutting down, or placement assigns it no actor that could hold the reminder (ErrMoved).
	if errors.Is(err, host.ErrMoved) || c.ctx.Err() != nil {
		err = nil
	}
	c.o.Engine.Report("reminder", "", err)
}

// deleteReminderIfIdle reports whether the controller is idle: no task is queued, and no work has needed a
// crash-recovery reminder for the given duration. If so, it deletes the sidecar's reminder, so that the app can scale
// to zero.
func (c *Controller) deleteReminderIfIdle(since time.Duration) bool {
	c.mu.Lock()
	idle := len(c.protected)+c.holds == 0 && time.Since(c.lastUsed) >= since && c.queue.isEmpty()
	var unused reminderID
	if idle {
		c.o.Engine.Report("reminder", "", nil)
		unused = c.reminder.current
		c.reminder = sidecarReminder{retired: cmp.Or(unused, c.reminder.retired)}
		// A Go map never shrinks, so replacing the empty map frees the memory of a past burst.
		c.protected = make(map[string]protection)
	}
	c.mu.Unlock()
	c.deleteShared(unused)
	return idle
}

// reminderIsValid reports whether the sidecar's crash-recovery reminder is known to exist, and to fire here.
func (c *Controller) reminderIsValid() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.reminder.confirmed) < reminderTrust && c.ownsShared(c.reminder.current.actor)
}

func (c *Controller) ownsShared(actorID string) bool {
	return c.o.Engine.Owns(c.o.Shared.ActorType, actorID)
}

// ensureReminder returns nil once the scheduler has the reminder that makes another replica resume this sidecar's
// workflows after a crash.
func (c *Controller) ensureReminder(ctx context.Context) error {
	if c.reminderIsValid() {
		return nil
	}
	select {
	case result := <-c.renewing.DoChan("", func() (any, error) { return nil, c.renewReminder() }):
		return result.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// renewReminder replaces the periodic reminder that makes another replica resume this sidecar's workflows after a
// crash, if that reminder may be lost or may fire elsewhere. The new reminder gets a new name, because another sidecar
// may be about to delete the old name.
func (c *Controller) renewReminder() error {
	if c.reminderIsValid() {
		return nil
	}
	began := time.Now()
	n := 0
	for ; !c.ownsShared(strconv.Itoa(n)); n++ {
		if n == maxReminderActors {
			return fmt.Errorf("%w: placement gives this sidecar no workflows", host.ErrMoved)
		}
	}
	next := reminderID{strconv.Itoa(n), randomName(sidecarPrefix)}
	if err := c.o.Shared.Create(c.ctx, Reminder{ActorID: next.actor, Name: next.name, Every: Interval}); err != nil {
		return err
	}
	c.mu.Lock()
	old := c.reminder.current
	c.reminder = sidecarReminder{current: next, confirmed: began, retired: cmp.Or(old, c.reminder.retired)}
	c.mu.Unlock()
	c.deleteShared(old)
	return nil
}

// deleteShared deletes a sidecar's crash-recovery reminder and ignores errors. A leftover reminder fires again and is
// deleted then, at worst at the cost of needless scans.
func (c *Controller) deleteShared(r reminderID) {
	if r.name != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), deleteTimeout)
		defer cancel()
		_ = c.o.Shared.Delete(ctx, r.actor, r.name)
	}
}
