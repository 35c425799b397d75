package recovery

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// maxWorkers limits the concurrent tasks of a queue, so that recovering thousands of instances does not overload the
	// store.
	maxWorkers = 32
	// The backoff of a task that fails doubles from minRetryDelay to maxRetryDelay.
	minRetryDelay = 250 * time.Millisecond
	maxRetryDelay = 5 * time.Second
)

// These are the kinds of background tasks that the recovery controller queues and retries.
const (
	// reconcile resends the unfinished work of an instance. reconcileFully also recreates the instance's reminders.
	reconcile      = "reconcile"
	reconcileFully = "reconcile fully"
	deleteReminder = "delete a reminder"
	// scanOwn searches the state store for stuck instances that placement assigns to this sidecar. scanApp searches for
	// those of all replicas.
	scanOwn = "scan own instances"
	scanApp = "scan the app"
	// scanAfterRollout is a delayed scan of the whole app. It is cancelled when another replica starts, so that only the
	// last replica of a rolling update scans.
	scanAfterRollout = "scan after a rollout"
	// These tasks repair the run queues, in which workflows wait to start because of a maxRunning limit or an ordering
	// key. They cover one run queue, the run queues of this sidecar, and all run queues of the app.
	reviewQueue     = "review a queue"
	reviewOwnQueues = "review own queues"
	reviewAllQueues = "review all queues"
)

// task is one piece of recovery work, such as resuming an instance or scanning the store. A task is its own key in the
// queue, so adding a task that is already waiting creates no second entry.
type task struct {
	// id is the instance to work on, and reminder is the name of the reminder to delete. Kinds that need neither leave
	// them empty.
	kind, id, reminder string
	// runQueue is set for the kind reviewQueue. It is the actor ID of the queue to repair, in which workflows wait to
	// start because of a maxRunning limit or an ordering key.
	runQueue string
}

// entry holds the schedule and the retry state of a queued task. queue.mu guards all fields except task, which never
// changes.
type entry struct {
	task task
	// next is when the task should run next, which is the earliest of the requested times, or zero if there is none.
	// timer fires at that time. timer is nil while the task runs or waits for a free worker.
	next  time.Time
	timer *time.Timer
	// last is the latest of the times for which the task was requested. If the task runs before that time, it runs
	// again then. Zero means that the task is cancelled.
	last time.Time
	// active is true while the task waits for a worker or runs. failed is true if its last run has failed.
	active, failed bool
	retry          backoff.Doubling
}

// queue retries tasks until they succeed or fail permanently, and never runs equal tasks concurrently. It is safe for
// concurrent use. It resembles the work queue of Kubernetes' client-go, which is not used because the sidecar's binary
// must not depend on client-go.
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

// schedule hands a task to the workers at the time due, or earlier if an earlier run is already requested. If the task
// is running or waiting for a free worker, schedule only notes the time, and the task is scheduled again after that
// run. The caller holds q.mu.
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
			// A timer can fire just before it is stopped. If next is zero, the task has already been handed to the
			// workers, and must not be scheduled again.
			if !e.next.IsZero() {
				q.schedule(e, e.next)
			}
		})
		return
	}
	e.active, e.next, e.timer = true, time.Time{}, nil
	q.ready = append(q.ready, e)
	goroutine.Wake(q.wake)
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
	// FailedPrecondition means that the signatures of the instance's history cannot be verified at present. That can
	// change, so most tasks keep retrying. A reconcileFully task gives up, because Restore waits for all tasks of that
	// kind, and one unverifiable instance would block Restore indefinitely. Package unverified queues it again.
	unverified := t.kind == reconcileFully && status.Code(err) == codes.FailedPrecondition
	return t.id != "" && (unverified || failures.PermanentFromInstance(err) || failures.PermanentFromStore(err))
}

// cancel drops the queued tasks for which matches is true. A task that is already running is not interrupted.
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
