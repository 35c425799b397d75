package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// The store is scanned periodically for stuck instances, and less often if a scan is expensive. The interval is
	// scanIntervalPerRead for each instance that the last scan read, and at least minScanInterval: 3,600 reads give an
	// hour. Jitter shortens each wait by up to half. A failed write causes an extra scan, which keeps a distance from
	// the last scan of at least the interval divided by failedWriteSpeedup: 6 minutes in this example.
	minScanInterval     = 10 * time.Minute
	scanIntervalPerRead = time.Second
	failedWriteSpeedup  = 10
	// retryDelayPerRead makes an expensive scan retry less often: a scan that fails after 10,000 reads pauses for 20
	// seconds.
	retryDelayPerRead = 2 * time.Millisecond
	// rolloutQuietTime is how long a new replica waits before it scans a store without an index for stuck instances. If
	// another replica starts in that time, the scan is cancelled, so that only the last replica of a rolling update
	// scans.
	rolloutQuietTime = 30 * time.Second
	// scanSample bounds the search for reminders that the scheduler has lost. A scan checks the instances' reminders in
	// the order of their due times. Once it has found this many future reminders in a row intact, it assumes that the
	// rest are intact too.
	scanSample = 32
	// restorePoll is how often Restore checks whether the instances that it has queued for recovery are done.
	restorePoll = 20 * time.Millisecond
)

// Scan searches the store for instances of this sidecar that have abandoned work or a lost reminder, and queues them.
// The search runs in the background, immediately and then periodically.
func (c *Controller) Scan() { c.add(task{kind: scanOwn}, 0) }

// HostsChanged handles a change in the app's replicas. It schedules a scan of the store for stuck instances when this
// sidecar may have gained instances, because it has joined or another replica has left. It may block while the store's
// index is created.
//
// On a store without an index, a scan must read every instance, and each instance has its own reminder to recover it
// after a crash. There, a leaving replica causes no scan. Only the last replica to start scans the app, in case the
// store was restored from a backup.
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

// scan searches the state store for instances that have abandoned work or a lost reminder, and queues them for
// recovery. It also schedules a repair of the queues in which workflows wait to start.
func (c *Controller) scan(ctx context.Context, kind string) error {
	if kind == scanOwn {
		c.ReviewOwnQueues()
	} else {
		c.add(task{kind: reviewAllQueues}, 0)
	}
	wanted := func(id string) bool { return kind != scanOwn || c.owns(id) }
	agenda := c.o.Records.Agenda()
	stalled := c.o.Engine.Stalled() // before the store is read, which would lack the later stalls
	err := c.queueWorking(ctx, agenda, wanted)
	if err == nil && len(stalled) > 0 {
		err = c.queueLostStalls(ctx, agenda, stalled)
	}
	if err == nil {
		err = errors.Join(c.queueWithoutReminder(ctx, agenda, record.ListAlarms, wanted), c.queueWithoutReminder(ctx, agenda, record.ListExpiring, wanted))
	}
	if kind == scanOwn {
		c.planNextScan(agenda.Reads)
	}
	// ErrCannotList is not retried. On a store that cannot list its instances, each instance has its own recovery
	// reminder, so recovery after a crash does not depend on a scan.
	if err == nil || errors.Is(err, stateerr.ErrCannotList) || errors.Is(err, state.ErrNoActorStore) {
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

// queueWorking queues the recovery of instances whose stored records show unfinished work. It skips the instances whose
// work this sidecar is already handling.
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

// queueLostStalls queues the recovery of the remembered instances that are not stalled in the store, as after a restore.
// Nothing else makes their owner read them again.
func (c *Controller) queueLostStalls(ctx context.Context, agenda *record.Agenda, remembered map[string]bool) error {
	if err := agenda.Stalled(ctx, func(id string) { delete(remembered, id) }); err != nil {
		return err
	}
	for id := range remembered {
		c.QueueFull(id)
	}
	return nil
}

// queueWithoutReminder queues the recovery of instances for which the scheduler has lost a reminder. list selects the
// reminders to check: those for workflow timers, or those that purge ended instances. All overdue instances are
// checked, and then later ones until scanSample in a row have their reminders. On a store with an index, only the
// earliest purge is checked, because each purge reminder creates the next.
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
			c.QueueFull(s.ID)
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

// lacksReminder reports whether the scheduler has lost the reminder for an instance's next timer (its alarm). For an
// instance without an alarm, it checks the reminder that purges the instance.
func (c *Controller) lacksReminder(ctx context.Context, s record.Summary) (missing bool, err error) {
	var exists bool
	if s.Alarm.IsZero() {
		exists, err = c.o.ExpiryIsScheduled(ctx, s)
	} else {
		var names []string
		names, err = c.o.Instances.Names(ctx, s.ID)
		exists = slices.Contains(names, AlarmName(s.Alarm))
	}
	if exists || err != nil {
		return false, err
	}
	// The scheduler may lack the reminder only because it has fired since the scan read the instance. So read the
	// instance again: the reminder is lost only if the instance still exists and its next timer (Alarm) is unchanged.
	current, err := c.o.Records.Get(ctx, s.ID)
	if errors.Is(err, record.ErrNotFound) {
		return false, nil
	}
	return err == nil && current.Alarm.ID == s.Alarm.ID, err
}

// Restore recreates the reminders and resends the work of all instances that match q, and blocks until that is done.
// Call it when the scheduler has lost its data. The periodic scan is not enough then, because it misses the timers of
// instances that Dapr or an older release has stored. Restore advances q.Token, so a call after an error resumes at the
// unfinished page.
func (c *Controller) Restore(ctx context.Context, q *record.Query) error {
	for {
		page, err := c.o.Records.List(ctx, *q)
		if err != nil {
			return err
		}
		if n := len(page.Instances); n > 0 {
			c.o.Log.Warn("after an import or a loss of the scheduler's data, the timers and activities of workflow instances are restored from their histories", "instances", n)
		}
		for _, s := range page.Instances {
			c.QueueFull(s.ID)
		}
		// Wait until this page of instances is recovered before queueing the next, so that other recovery tasks are not
		// starved. Instances whose recovery keeps failing must not hold up later pages, so only the last page waits for
		// them.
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
