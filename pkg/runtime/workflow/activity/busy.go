package activity

import (
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/slots"
)

const (
	// headroomPoll is how often a queue asks the replicas how much of their shared limits is in use.
	headroomPoll = 2 * time.Second
	// rateMemory is how long a rate counts as exhausted after a poll has shown that, because a poll may miss a short wait.
	rateMemory = 10 * time.Second
)

// Busy reports whether this sidecar runs an activity, or has a result that its instance may not have yet.
func (r *Runner) Busy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.runs) > 0
}

// Load counts the activities of this app that wait at this sidecar, and those that its workers have. If there are none,
// all that its instances await counts as one that runs. Activities do not count if a suspension holds them back, or a
// limit for all replicas. Load does not block, and its cost grows only with the number of names.
func (r *Runner) Load() (queued, running int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	queued = r.demand()[r.o.AppID] + int(r.admitting.Load())
	running = int(r.executing.Load())
	if queued+running == 0 && r.running+len(r.waiting)+int(r.throttled.Load()) > 0 {
		running = 1
	}
	return queued, running
}

// Backlog counts the activities of other apps that wait at this sidecar, by app. Those that a limit for all replicas
// holds back count as one, which keeps their app awake.
func (r *Runner) Backlog() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	backlog := r.demand()
	delete(backlog, r.o.AppID)
	for appID, n := range backlog {
		backlog[appID] = max(n, 1)
	}
	return backlog
}

// demand counts the waiting tasks that more replicas could start, by app. The caller holds mu.
func (r *Runner) demand() map[string]int {
	byApp := make(map[string]int)
	for target, n := range r.waiting {
		if q := r.queues[target]; q != nil {
			n = min(n, q.headroom)
		}
		byApp[target.appID] += n
	}
	return byApp
}

// isShared reports whether some activities are those of this app, and have a limit for all replicas.
func (r *Runner) isShared(target queueKey) bool {
	return target.appID == r.o.AppID && slices.ContainsFunc(r.o.Limits(target.name), func(l slots.Limit) bool { return l.Shared })
}

// sharedReports asks the replicas for their slots, unless the activities are known to have no limit for all replicas.
func (r *Runner) sharedReports(ctx context.Context, target queueKey) []slots.Report {
	if target.appID == r.o.AppID && !r.isShared(target) {
		return nil
	}
	return r.o.Reports(ctx, target.appID)
}

// followHeadroom keeps the headroom of a queue up to date, until the queue ends. A brief queue asks nobody.
func (r *Runner) followHeadroom(ctx context.Context, q *queue) {
	var atRate time.Time
	for pause := replicaPoll; backoff.Sleep(ctx, pause); pause = headroomPoll {
		reports := r.sharedReports(ctx, q.queueKey)
		if slots.WaitsForRate(q.name, reports) {
			atRate = time.Now()
		}
		r.mu.Lock()
		q.wakeOutdated(reports)
		q.headroom = slots.Headroom(q.name, len(q.lanes)-q.refused, reports)
		if time.Since(atRate) < rateMemory {
			q.headroom = 0
		}
		r.mu.Unlock()
	}
}

// Queues describes the queues of this sidecar. The tasks that wait for a slot of their key are a queue of their own, for
// which the key that has waited longest stands.
func (r *Runner) Queues() (all []slots.Queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range r.queues {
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
