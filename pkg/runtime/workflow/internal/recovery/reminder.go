package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/reminders"
)

const (
	// reminderTrust is how long after its last firing the sidecar's reminder is assumed to exist.
	reminderTrust = 5 * Interval
	// maxReminderActors limits the search for an actor of this sidecar. It needs about as many tries as the app has replicas.
	maxReminderActors = 10_000
	// deleteTimeout limits how long the deletion of the sidecar's reminder delays a shutdown.
	deleteTimeout = time.Second
	// secondScanAfter is the time from the scan for a sidecar that seems dead to a second one. That sidecar may only have
	// been slow or paused, but all commits that it has begun while it trusted its reminder are over by then.
	secondScanAfter = 2 * CommitTimeout

	sidecarPrefix    = reservedactor.RecoveryPrefix + "sidecar-"
	secondScanPrefix = reservedactor.RecoveryPrefix + "again-"
)

// sidecarReminder is the one recovery reminder for all work of a sidecar. It belongs to an actor that placement gives
// to this sidecar, so it fires here while the sidecar lives.
type sidecarReminder struct {
	// retired is the last one that was given up for deletion. A firing of it may still be on its way.
	current, retired reminderID
	// confirmed is when current was last known to exist. It is zero once the actor has moved.
	confirmed time.Time
}

// reminderID names a reminder of Options.Shared. The zero value is none.
type reminderID struct{ actor, name string }

// HandleSharedReminder handles the firing of a recovery reminder of Options.Shared. If that is another sidecar's, this
// one takes its place: it queues a scan of the whole app, which its own reminder protects.
func (c *Controller) HandleSharedReminder(ctx context.Context, actorID, name string) error {
	fired := reminderID{actorID, name}
	c.mu.Lock()
	known := c.reminder
	// A reminder that is not trusted may be deleted at any moment, whatever still fires.
	if fired == known.current && !known.confirmed.IsZero() {
		c.reminder.confirmed = time.Now()
	}
	c.mu.Unlock()
	switch fired {
	case known.current:
		c.wakeLoop() // It deletes a reminder whose creation has outlasted the need for it.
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
	if err := c.o.Shared.Create(ctx, reminders.Reminder{ActorID: actorID, Name: secondScanPrefix + suffix, Due: c.o.Clock.Now().Add(secondScanAfter)}); err != nil {
		return err
	}
	c.deleteShared(fired)
	return nil
}

// hold keeps the sidecar's reminder from being deleted, until release.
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

// keepReminder creates the sidecar's reminder if something needs it and it is not known to exist.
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
	// A sidecar that owns no instances cannot have a reminder.
	if errors.Is(err, host.ErrMoved) || c.ctx.Err() != nil {
		err = nil
	}
	c.o.Engine.Report("reminder", "", err)
}

// deleteReminderIfIdle deletes the sidecar's reminder, so that the app can scale to zero, if no instance has been
// protected for some time and the queue is empty. It reports whether that is so.
func (c *Controller) deleteReminderIfIdle(since time.Duration) bool {
	c.mu.Lock()
	idle := len(c.protected)+c.holds == 0 && time.Since(c.lastUsed) >= since && c.queue.isEmpty()
	var unused reminderID
	if idle {
		c.o.Engine.Report("reminder", "", nil)
		unused = c.reminder.current
		c.reminder = sidecarReminder{retired: cmp.Or(unused, c.reminder.retired)}
		// A map keeps the memory of its largest size.
		c.protected = make(map[string]protection)
	}
	c.mu.Unlock()
	c.deleteShared(unused)
	return idle
}

// reminderIsValid reports whether the sidecar's reminder is known to exist, and to fire here.
func (c *Controller) reminderIsValid() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.reminder.confirmed) < reminderTrust && c.ownsShared(c.reminder.current.actor)
}

func (c *Controller) ownsShared(actorID string) bool {
	return c.o.Engine.Owns(c.o.Shared.ActorType, actorID)
}

// ensureReminder returns nil once the sidecar's reminder exists.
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

// renewReminder replaces a reminder that is not valid. The new one has another name, because another sidecar may be
// about to delete the old one.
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
	if err := c.o.Shared.Create(c.ctx, reminders.Reminder{ActorID: next.actor, Name: next.name, Every: Interval}); err != nil {
		return err
	}
	c.mu.Lock()
	old := c.reminder.current
	c.reminder = sidecarReminder{current: next, confirmed: began, retired: cmp.Or(old, c.reminder.retired)}
	c.mu.Unlock()
	c.deleteShared(old)
	return nil
}

// deleteShared ignores errors, because a reminder that is left fires again, and only causes a scan.
func (c *Controller) deleteShared(r reminderID) {
	if r.name != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), deleteTimeout)
		defer cancel()
		_ = c.o.Shared.Delete(ctx, r.actor, r.name)
	}
}
