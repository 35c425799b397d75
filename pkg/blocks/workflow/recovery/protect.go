package recovery

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// An instance is "protected" while a recovery reminder would make another sidecar resume its work after a crash.
// Protection begins before a commit that leaves unfinished work, and ends when that work is done.
//
// The reminder is either the sidecar's, which covers many instances, or the instance's own. Names are random, so a
// sidecar that receives an unknown name knows that the reminder comes from a former owner, and takes over.

// An instance's own recovery reminder slows down to slowInterval after slowAfter firings without a commit, so that a
// long activity puts little load on the scheduler.
const (
	slowAfter    = 20
	slowInterval = 30 * time.Second
)

// ownPrefix begins the name of a crash-recovery reminder for a single instance. "marked-" tells the receiver that the
// instance's stored record has the Working flag whenever work is unfinished. Releases up to cf984108 name their
// reminders without "marked-", and may not have set the flag.
const ownPrefix = reservedactor.RecoveryPrefix + "marked-"

// protection says which reminder would resume a workflow instance after a crash. An empty name means the reminder that
// the sidecar's instances share.
type protection struct {
	name string
	// trusted is true if this sidecar created the instance's own recovery reminder after it last loaded the instance. A
	// commit then need not create the reminder again. That is safe even if another sidecar has taken over and deleted
	// the reminder: that sidecar writes the instance's record first, so the commit here fails on its ETag.
	trusted bool
	// firings counts how often the instance's own recovery reminder has fired since the last commit that left
	// unfinished work. When the count reaches slowAfter, the reminder gets a longer period.
	firings int32
}

// IsReminder reports whether a name identifies a recovery reminder.
func IsReminder(name string) bool { return strings.HasPrefix(name, reservedactor.RecoveryPrefix) }

// IsLegacyReminder reports whether a crash-recovery reminder has a name from before the Working flag. The instance's
// stored record may lack that flag, so the instance can have unfinished work even without it.
func IsLegacyReminder(name string) bool {
	return IsReminder(name) && !strings.HasPrefix(name, ownPrefix)
}

func randomName(prefix string) string { return prefix + strings.ToLower(rand.Text()[:12]) }

// Protects reports whether this sidecar is handling unfinished work of an instance, and has set up a reminder that
// makes another sidecar resume the work after a crash.
func (c *Controller) Protects(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.protected[id]
	return ok
}

// createReminder makes sure that a reminder would resume an instance after a crash. It either creates a reminder for
// this instance alone and returns its name, or relies on the reminder that the sidecar's instances share and returns
// "".
//
// The shared reminder saves calls to the scheduler, but its receiver must scan the store for the instances. So an
// instance gets its own reminder if the store has no index to make that scan fast, or if the instance already has one
// (hasOwn). If the scheduler is full and a scan is possible, the shared reminder is the fallback.
func (c *Controller) createReminder(ctx context.Context, id string, hasOwn bool) (name string, _ error) {
	if hasOwn || !c.o.Records.Indexed() {
		own := Reminder{ActorID: id, Name: randomName(ownPrefix), Every: Interval, Optional: c.o.Records.Scannable()}
		if err := c.o.Instances.Create(ctx, own); !errors.Is(err, ErrNoRoom) {
			return own.Name, err
		}
	}
	return "", c.ensureReminder(ctx)
}

// HandleOwnReminder handles the firing of a crash-recovery reminder for a single instance. It returns true if this
// sidecar currently uses that reminder for the instance: the owner is then alive, and there is nothing to recover.
// After slowAfter such firings without a commit, it lengthens the reminder's period.
func (c *Controller) HandleOwnReminder(ctx context.Context, id, name string) (own bool) {
	slowsDown := false
	c.update(id, func(p *protection) {
		own = p.name == name
		if own {
			p.firings++
			slowsDown = p.firings == slowAfter
		}
	})
	if slowsDown {
		// An error in slowing the recovery reminder down is harmless: the reminder keeps firing at its short period.
		_ = c.o.Instances.Create(ctx, Reminder{ActorID: id, Name: name, Every: slowInterval})
		// If the instance has finished meanwhile, that call may have brought its deleted reminder back.
		return c.HandleOwnReminder(ctx, id, name)
	}
	return own
}

// Forget drops the queued tasks, except deletions of reminders. It is for a test that resets the store and the
// scheduler.
func (c *Controller) Forget() { c.queue.cancel(func(task) bool { return true }) }

// update edits the entry that says which reminder would resume the instance after a crash, if there is such an entry.
func (c *Controller) update(id string, change func(*protection)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p, ok := c.protected[id]; ok {
		change(&p)
		c.protected[id] = p
	}
}
