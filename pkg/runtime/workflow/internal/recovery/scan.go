package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/reminders"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

const (
	// The time between two periodic scans is minScanInterval, or scanIntervalPerRead for each instance that the last one
	// has read if that is more. Failed writes can make scans failedWriteSpeedup times as frequent.
	minScanInterval     = 10 * time.Minute
	scanIntervalPerRead = time.Second
	failedWriteSpeedup  = 10
	// retryDelayPerRead slows down the retries of a scan that fails only after it has read many instances.
	retryDelayPerRead = 2 * time.Millisecond
	// rolloutQuietTime is how long no further replica must start before a rolling update counts as finished.
	rolloutQuietTime = 30 * time.Second
	// A scan assumes that the later reminders exist once it has found scanSample future ones in a row.
	scanSample = 32
	// restorePoll is how often Restore checks the progress of the queue.
	restorePoll = 20 * time.Millisecond
)

// Scan looks for the instances of this sidecar that stand still, at once and then periodically. It does not block.
func (c *Controller) Scan() { c.add(task{kind: scanOwn}, 0) }

// HostsChanged scans when this sidecar may have gained instances. It may block while the store's index is created.
//
// Without an index, a scan reads all instances, and only a restore of the store needs one, because unfinished work has
// reminders of its own. So only the replica that has started last scans, for the whole app.
func (c *Controller) HostsChanged(change placementclient.HostChange) {
	indexed := c.o.Records.Indexed()
	switch {
	case change.Joined && change.Hosts == 1, indexed && change.Gained():
		c.Scan()
	case change.Joined:
		c.planNextScan(0)
		c.add(task{kind: scanAfterRollout}, rolloutQuietTime)
	case change.OthersJoined:
		c.queue.cancel(func(t task) bool { return t.kind == scanAfterRollout })
	}
}

// scan queues the instances that have work which nobody does, or lack a reminder.
func (c *Controller) scan(ctx context.Context, kind string) error {
	if kind == scanOwn {
		c.ReviewOwnQueues()
	} else {
		c.add(task{kind: reviewAllQueues}, 0)
	}
	wanted := func(id string) bool { return kind != scanOwn || c.owns(id) }
	agenda := c.o.Records.Agenda()
	err := c.queueWorking(ctx, agenda, wanted)
	if err == nil {
		err = errors.Join(c.queueWithoutReminder(ctx, agenda, record.ListAlarms, wanted), c.queueWithoutReminder(ctx, agenda, record.ListExpiring, wanted))
	}
	if kind == scanOwn {
		c.planNextScan(agenda.Reads)
	}
	// On a store that cannot be scanned, each instance has reminders of its own.
	if err == nil || errors.Is(err, state.ErrCannotList) || errors.Is(err, state.ErrNoActorStore) {
		return nil
	}
	backoff.Sleep(ctx, time.Duration(agenda.Reads)*retryDelayPerRead)
	return fmt.Errorf("scan the state store for workflow instances that stand still: %w", err)
}

func (c *Controller) planNextScan(reads int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nextScan != nil {
		c.nextScan.Stop()
	}
	interval := max(minScanInterval, time.Duration(reads)*scanIntervalPerRead)
	c.earliestScan = time.Now().Add(interval / failedWriteSpeedup)
	c.nextScan = time.AfterFunc(backoff.Jitter(interval), c.Scan)
}

// queueWorking queues the instances with unfinished work that this sidecar does not protect.
func (c *Controller) queueWorking(ctx context.Context, agenda *record.Agenda, wanted func(id string) bool) error {
	found := 0
	unprotected := func(id string) bool { return wanted(id) && !c.Protects(id) }
	err := agenda.Walk(ctx, record.ListWorking, unprotected, func(s record.Summary) bool {
		found++
		c.add(task{kind: reconcile, id: s.ID}, 0)
		return true
	})
	if found > 0 {
		c.o.Log.Info("workflow instances have unfinished work in the state store, which their owners take over", "instances", found)
	}
	return err
}

// queueWithoutReminder queues the members of ListAlarms or ListExpiring whose reminders the scheduler lacks. It checks
// all that are overdue, and the later ones as long as it keeps finding some.
func (c *Controller) queueWithoutReminder(ctx context.Context, agenda *record.Agenda, list record.DueList, wanted func(id string) bool) error {
	var checkErr error
	intact, lost := 0, 0
	firstCoversAll := list == record.ListExpiring && c.o.Records.Indexed()
	err := agenda.Walk(ctx, list, wanted, func(s record.Summary) bool {
		var missing bool
		missing, checkErr = c.lacksReminder(ctx, s)
		now := c.o.Clock.Now()
		if missing {
			intact = 0
			lost++
			c.queueFull(s.ID)
		} else if s.Alarm.Due.After(now) || s.Expires.After(now) {
			intact++
		}
		return checkErr == nil && intact < scanSample && !firstCoversAll
	})
	if lost > 0 {
		c.o.Log.Warn("the scheduler lacks the reminders of some workflow instances, as after a restore, so they are created again", "instances", lost)
	}
	return errors.Join(err, checkErr)
}

// lacksReminder reports whether the scheduler lacks the alarm of an instance, or else a reminder for its expiry.
func (c *Controller) lacksReminder(ctx context.Context, s record.Summary) (missing bool, err error) {
	var exists bool
	if s.Alarm.IsZero() {
		exists, err = c.o.ExpiryIsScheduled(ctx, s)
	} else {
		var names []string
		names, err = c.o.Instances.Names(ctx, s.ID)
		exists = slices.Contains(names, reminders.AlarmName(s.Alarm))
	}
	if exists || err != nil {
		return false, err
	}
	// The reminder may have fired since the record was read.
	current, err := c.o.Records.Get(ctx, s.ID)
	if errors.Is(err, record.ErrNotFound) {
		return false, nil
	}
	return err == nil && current.Alarm.ID == s.Alarm.ID, err
}

// Restore fully reconciles the instances of a query, and returns when that is done. It is for a scheduler that has lost
// its data: no scan finds the timers in the records of Dapr or of older sidecars. It advances q.Token, so that a call
// after an error goes on with the same page.
func (c *Controller) Restore(ctx context.Context, q *record.Query) error {
	for {
		page, err := c.o.Records.List(ctx, *q)
		if err != nil {
			return err
		}
		if n := len(page.Instances); n > 0 {
			c.o.Log.Warn("the scheduler's data is newer than some workflow instances, so their timers and activities are restored from their histories", "instances", n)
		}
		for _, s := range page.Instances {
			c.queueFull(s.ID)
		}
		// Adding one page at a time leaves room for other tasks. Instances that fail do not hold up the next page.
		isLast := page.Token == ""
		for c.queue.has(func(t task, failed bool) bool { return t.kind == reconcileFully && (isLast || !failed) }) {
			if !backoff.Sleep(ctx, restorePoll) {
				return ctx.Err()
			}
		}
		if isLast {
			c.add(task{kind: reviewAllQueues}, 0)
			return nil
		}
		q.Token = page.Token
	}
}
