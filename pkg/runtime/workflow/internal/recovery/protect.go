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

// An instance is protected from before a commit that leaves unfinished work until that work is done, also while it is
// not in memory. Either the sidecar's reminder protects it, or one of its own, which follows it to its next owner. Each
// has a random name, so a sidecar that receives a firing with a name that it does not know must take over.

// After slowAfter firings without a commit, the reminder of an instance fires every slowInterval.
const (
	slowAfter    = 20
	slowInterval = 30 * time.Second
)

// ownPrefix begins the name of an instance's reminder. Releases up to cf984108 use only reservedactor.RecoveryPrefix.
const ownPrefix = reservedactor.RecoveryPrefix + "marked-"

// protection describes the reminder of a protected instance. The zero value stands for the sidecar's reminder.
type protection struct {
	name string
	// trusted says that the reminder is younger than the loaded record. Another owner deletes such a reminder only after
	// a write of its own, which makes this sidecar's next commit fail.
	trusted bool
	// firings counts those since the last commit.
	firings int32
}

// IsReminder reports whether a name is that of a recovery reminder.
func IsReminder(name string) bool { return strings.HasPrefix(name, reservedactor.RecoveryPrefix) }

// IsLegacyReminder reports whether a name is that of a recovery reminder whose work the record may not mark.
func IsLegacyReminder(name string) bool {
	return IsReminder(name) && !strings.HasPrefix(name, ownPrefix)
}

func randomName(prefix string) string { return prefix + strings.ToLower(rand.Text()[:12]) }

// Protects reports whether an instance is protected, which means that its unfinished work is sent from this sidecar.
func (c *Controller) Protects(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.protected[id]
	return ok
}

// createReminder returns the name of the instance's new reminder, or "" for the sidecar's. That needs a scan after a
// crash, so on a store without an index it is used only if the scheduler is short of room.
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

// HandleOwnReminder reports whether a firing is that of the reminder with which this sidecar protects an instance.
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
		_ = c.o.Instances.Create(ctx, reminders.Reminder{ActorID: id, Name: name, Every: slowInterval}) // It only stays faster.
	}
	return own
}

// Forget drops all tasks. It is for a test that resets the store and the scheduler.
func (c *Controller) Forget() { c.queue.cancel(func(task) bool { return true }) }

// update changes the protection of an instance, if it has any.
func (c *Controller) update(id string, change func(*protection)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p, ok := c.protected[id]; ok {
		change(&p)
		c.protected[id] = p
	}
}
