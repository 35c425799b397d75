package recovery

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/reminders"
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

// ownPrefix begins the name of an instance's own recovery reminder. "marked-" says that the record marks its unfinished
// work, which is not certain for the reminders of releases up to cf984108.
const ownPrefix = reservedactor.RecoveryPrefix + "marked-"

// protection says which reminder would resume a workflow instance after a crash. An empty name means the reminder that the
// sidecar's instances share.
type protection struct {
	name string
	// trusted says that the reminder was created after the record was loaded, so a commit can assume that the reminder
	// exists. Another owner would write the record before deleting the reminder, and the commit would then fail on its
	// ETag.
	trusted bool
	// firings counts how often the reminder has fired since the last Protect, which precedes each commit that leaves work.
	firings int32
}

// IsReminder reports whether a name is that of a recovery reminder.
func IsReminder(name string) bool { return strings.HasPrefix(name, reservedactor.RecoveryPrefix) }

// IsLegacyReminder reports whether a recovery reminder has the name that older releases use. Its instance may have
// unfinished work even though the record is not marked as working.
func IsLegacyReminder(name string) bool {
	return IsReminder(name) && !strings.HasPrefix(name, ownPrefix)
}

func randomName(prefix string) string { return prefix + strings.ToLower(rand.Text()[:12]) }

// Protects reports whether this sidecar is in charge of unfinished work of an instance, under a recovery reminder.
func (c *Controller) Protects(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.protected[id]
	return ok
}

// createReminder creates a recovery reminder for one instance and returns its name, or returns "" if the sidecar's
// reminder covers the instance instead. The sidecar's reminder causes a scan after a crash, which is slow without an
// index. So on a store without an index, that reminder is only the fallback for a full scheduler.
func (c *Controller) createReminder(ctx context.Context, id string, hasOwn bool) (name string, _ error) {
	allScan := c.o.Engine.AllScan(ctx)
	if hasOwn || !allScan || !c.o.Records.Indexed() {
		own := reminders.Reminder{ActorID: id, Name: randomName(ownPrefix), Every: Interval, Optional: allScan && c.o.Records.Scannable()}
		if err := c.o.Instances.Create(ctx, own); !errors.Is(err, reminders.ErrNoRoom) {
			return own.Name, err
		}
	}
	return "", c.ensureReminder(ctx)
}

// HandleOwnReminder counts a firing and returns true if this sidecar protects the instance with the named reminder. Such
// a firing needs no takeover, because the owner is alive.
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
		_ = c.o.Instances.Create(ctx, reminders.Reminder{ActorID: id, Name: name, Every: slowInterval}) // After an error, the reminder keeps its short period.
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
