package activity

import (
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// headroomPoll is how often a queue asks the replicas how much of their shared limits is in use.
	headroomPoll = 2 * time.Second
	// rateMemory is how long a rate counts as exhausted after a poll has shown that, because a poll may miss a short wait.
	rateMemory = 10 * time.Second
)

// load implements Runner.Load.
func (d *dispatcher) load() (queued, running int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	queued = d.demand()[d.o.AppID] + int(d.local.admitting.Load())
	running = int(d.local.executing.Load())
	if queued+running == 0 && d.running+len(d.waiting)+int(d.local.throttled.Load()) > 0 {
		running = 1
	}
	return queued, running
}

// backlog implements Runner.Backlog.
func (d *dispatcher) backlog() map[string]int {
	d.mu.Lock()
	defer d.mu.Unlock()
	backlog := d.demand()
	delete(backlog, d.o.AppID)
	for appID, n := range backlog {
		backlog[appID] = max(n, 1)
	}
	return backlog
}

// demand counts the waiting tasks that more replicas could start, by app. For example, if 500 tasks wait under a limit of
// 10 for all replicas, and 7 slots are in use, the demand is 3. The caller holds mu.
func (d *dispatcher) demand() map[string]int {
	byApp := make(map[string]int)
	for target, n := range d.waiting {
		if q := d.queues[target]; q != nil {
			n = min(n, q.headroom)
		}
		byApp[target.appID] += n
	}
	return byApp
}

// isShared reports whether an activity belongs to this app, and has a limit for all replicas.
func (env *environment) isShared(target queueKey) bool {
	return target.appID == env.o.AppID && slices.ContainsFunc(env.o.Limits(target.name), func(l slots.Limit) bool { return l.Shared })
}

// sharedReports asks the replicas for their slots, unless the activities are known to have no limit for all replicas.
func (d *dispatcher) sharedReports(ctx context.Context, target queueKey) []slots.Report {
	if target.appID == d.o.AppID && !d.isShared(target) {
		return nil
	}
	return d.o.Reports(ctx, target.appID)
}

// followHeadroom keeps the headroom of a queue up to date, until the queue ends. A queue that ends within replicaPoll
// causes no call.
func (d *dispatcher) followHeadroom(ctx context.Context, q *queue) {
	var atRate time.Time
	for pause := replicaPoll; backoff.Sleep(ctx, pause); pause = headroomPoll {
		reports := d.sharedReports(ctx, q.queueKey)
		if slots.WaitsForRate(q.name, reports) {
			atRate = time.Now()
		}
		d.mu.Lock()
		q.wakeOutdated(reports)
		q.headroom = slots.Headroom(q.name, len(q.lanes)-q.refused, reports)
		if time.Since(atRate) < rateMemory {
			q.headroom = 0
		}
		d.mu.Unlock()
	}
}

// describeQueues implements Runner.Queues.
func (d *dispatcher) describeQueues() (all []slots.Queue) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, q := range d.queues {
		add := func(l *lane, count int, moved time.Time, limit slots.Limit) {
			first := slots.Task{Work: slots.Work{Name: q.name}, Instance: l.oldest().group.id, Since: moved}
			all = append(all, slots.Queue{Group: slots.Group{Task: first, Count: count, Limit: limit}, Target: q.appID, Replica: slots.AnyReplica, Err: q.err})
		}
		var slowest *lane
		inRing := 0
		for _, l := range q.lanes {
			switch {
			case !l.rests():
				inRing += l.starts.Len()
			case l.refusal.Limit.Period == 0 && (slowest == nil || l.refusal.moved.Before(slowest.refusal.moved)):
				slowest = l
			}
		}
		if inRing > 0 {
			add(q.anyLane(), inRing, q.moved, slots.Limit{})
		}
		if slowest != nil {
			add(slowest, slowest.starts.Len(), slowest.refusal.moved, slowest.refusal.Limit)
		}
	}
	return all
}
