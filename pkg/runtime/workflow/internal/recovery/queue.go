package recovery

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/system/notify"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
)

const (
	// maxWorkers limits the concurrent tasks of a queue, so that recovering thousands of instances does not overload the
	// store.
	maxWorkers = 32
	// The backoff of a task that fails doubles from minRetryDelay to maxRetryDelay.
	minRetryDelay = 250 * time.Millisecond
	maxRetryDelay = 5 * time.Second
)

// The kinds of tasks.
const (
	// reconcile resends the unfinished work of an instance. reconcileFully also recreates the instance's reminders.
	reconcile      = "reconcile"
	reconcileFully = "reconcile fully"
	deleteReminder = "delete a reminder"
	// scanOwn covers the instances of this sidecar, and scanApp all instances.
	scanOwn = "scan own instances"
	scanApp = "scan the app"
	// scanAfterRollout is a delayed scan of the whole app. It is cancelled when another replica starts, so that only the
	// last replica of a rolling update scans.
	scanAfterRollout = "scan after a rollout"
	// These tasks repair the queues of maxRunning and of ordering keys: one queue, those of this sidecar, or all.
	reviewQueue     = "review a queue"
	reviewOwnQueues = "review own queues"
	reviewAllQueues = "review all queues"
)

// task is an item of the queue. Equal tasks that wait are merged.
type task struct {
	// id is the instance to work on, and reminder is the name of the reminder to delete. Kinds that need neither leave
	// them empty.
	kind, id, reminder string
	// runQueue is the actor ID of the queue of maxRunning, or of an ordering key, that the task repairs.
	runQueue string
}

// entry is the state of a task. The queue's lock guards all fields but task.
type entry struct {
	task task
	// next is the earliest time for which a run is requested, or zero. timer fires at that time, and is nil while the task
	// is active.
	next  time.Time
	timer *time.Timer
	// last is the latest time for which a run was requested. It is zero after a cancellation.
	last time.Time
	// active is true while the task waits for a worker or runs. failed is true if its last run has failed.
	active, failed bool
	retry          backoff.Doubling
}

// queue retries tasks until they succeed or fail permanently, and never runs equal tasks concurrently. It is safe for
// concurrent use. It resembles the work queue of client-go, which the sidecar must not link.
type queue struct {
	o   *Options
	run func(context.Context, task) error
	// wake signals the dispatching goroutine that ready has new entries.
	wake chan struct{}

	mu      sync.Mutex
	entries map[task]*entry
	// ready has the entries that wait for a worker, the oldest first.
	ready []*entry
}

func newQueue(o *Options, run func(context.Context, task) error) *queue {
	return &queue{o: o, run: run, wake: make(chan struct{}, 1)}
}

// start runs the queued tasks in the background until ctx ends. group.Wait then waits for the running tasks.
func (q *queue) start(ctx context.Context, group *sync.WaitGroup) {
	group.Go(func() {
		var workers errgroup.Group
		workers.SetLimit(maxWorkers)
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-q.wake:
				for _, e := range q.takeReady() {
					workers.Go(func() error {
						q.process(ctx, e)
						return nil
					})
				}
			}
		}
		_ = workers.Wait() // No worker returns an error.
	})
}

func (q *queue) takeReady() []*entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	ready := q.ready
	q.ready = nil
	return ready
}

// add requests a run of a task after a delay. Requests for equal tasks are merged into the earliest and the latest:
// delays of 1, 5 and 60 seconds cause runs after 1 and 60 seconds.
func (q *queue) add(t task, delay time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.entries) == 0 {
		// A Go map never shrinks, so replacing the empty map frees the memory of a past burst.
		q.entries = make(map[task]*entry)
	}
	e := q.entries[t]
	if e == nil {
		e = &entry{task: t, retry: backoff.Doubling{First: minRetryDelay, Longest: maxRetryDelay}}
		q.entries[t] = e
	}
	due := time.Now().Add(delay)
	if due.After(e.last) {
		e.last = due
	}
	q.schedule(e, due)
}

// schedule hands an entry to the workers at due, or at an earlier time that is already requested. For an active entry,
// schedule only notes the time, and process schedules the entry after the run. The caller holds mu.
func (q *queue) schedule(e *entry, due time.Time) {
	if e.next.IsZero() || due.Before(e.next) {
		e.next = due
	}
	if e.active {
		return
	}
	if e.timer != nil {
		e.timer.Stop()
	}
	if wait := time.Until(e.next); wait > 0 {
		e.timer = time.AfterFunc(wait, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			if !e.next.IsZero() { // Otherwise the timer was stopped too late.
				q.schedule(e, e.next)
			}
		})
		return
	}
	e.active, e.next, e.timer = true, time.Time{}, nil
	q.ready = append(q.ready, e)
	notify.Send(q.wake)
}

// process runs a task once, and then schedules its retry or its next requested run. A cancelled task is skipped but
// reported as a success, so that users stop seeing its last error.
func (q *queue) process(ctx context.Context, e *entry) {
	q.mu.Lock()
	began, cancelled := time.Now(), e.last.IsZero()
	if !e.next.After(began) {
		e.next = time.Time{}
	}
	q.mu.Unlock()
	var err error
	if !cancelled && ctx.Err() == nil {
		err = q.run(ctx, e.task)
	}
	if ctx.Err() != nil {
		return
	}
	if isPermanent(e.task, err) {
		q.o.Log.Error("a workflow instance cannot be recovered, and may lack its timers and activities", "instance", e.task.id, "error", err)
		err = nil
	}
	q.o.Engine.Report(e.task.kind+e.task.runQueue, e.task.id, err)

	q.mu.Lock()
	defer q.mu.Unlock()
	e.active, e.failed = false, err != nil
	switch {
	case e.failed:
		q.schedule(e, time.Now().Add(e.retry.Next()))
	case !e.last.IsZero() && (!e.next.IsZero() || e.last.After(began)):
		e.retry.Reset()
		q.schedule(e, e.last)
	default:
		e.next = time.Time{}
		delete(q.entries, e.task)
	}
}

// isPermanent reports whether the task of an instance has failed in a way that retries cannot fix. Tasks without an
// instance, such as scans of the store, are always retried.
func isPermanent(t task, err error) bool {
	// FailedPrecondition means that the history's signatures cannot be verified at present. A plain reconciliation keeps
	// retrying. A full one gives up, because it would block Restore indefinitely.
	unverified := t.kind == reconcileFully && status.Code(err) == codes.FailedPrecondition
	return t.id != "" && (unverified || permanent.FromInstance(err) || permanent.FromStore(err))
}

// cancel drops the matching tasks. Those that run are not interrupted.
func (q *queue) cancel(matches func(task) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for t, e := range q.entries {
		if matches(t) {
			e.last = time.Time{}
		}
	}
}

// has reports whether matches is true for any waiting or running task. failed says that the task's last run failed.
func (q *queue) has(matches func(t task, failed bool) bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for t, e := range q.entries {
		if !e.last.IsZero() && matches(t, e.failed) {
			return true
		}
	}
	return false
}

// isEmpty reports whether no task waits or runs.
func (q *queue) isEmpty() bool { return !q.has(func(task, bool) bool { return true }) }
