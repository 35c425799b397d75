// Package recovery resumes workflow instances after a sidecar crashes, after placement moves them to another sidecar,
// or after the state store or the scheduler is restored from a backup.
//
// It is shaped like a Kubernetes controller, and has three parts:
//   - The queue has the IDs of instances that may be stuck. Workers retry Engine.ReconcileInstance for each ID.
//   - A scan finds such instances in the state store.
//   - A recovery reminder exists while this sidecar has unfinished work. If the sidecar dies, the reminder fires at
//     another one, which takes the work over.
//
// docs/contributing/workflow-engine.md lists the sources that add to the queue.
package recovery

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// Interval is how often a crash-recovery reminder fires. It is also how often a busy controller asks the engine for
	// instances that are worth another attempt (Engine.Resync).
	Interval = 3 * time.Second
	// CommitTimeout is the deadline of a write to the state store. Recovery assumes that the store never applies a write
	// later than this, even a write that timed out.
	CommitTimeout = time.Minute
)

// Engine is what the controller needs of the workflow engine. It is called from many goroutines.
type Engine interface {
	// ReconcileInstance makes the owner of an instance, which may be another sidecar, resend the unfinished work that
	// nobody is doing, such as the activities of a crashed owner. With full, the owner also recreates the instance's
	// reminders. The call blocks until the owner has responded.
	ReconcileInstance(ctx context.Context, id string, full bool) error
	// Resync returns the IDs of this sidecar's instances that are worth another attempt, such as a stalled instance after
	// a new worker has connected. It does not block.
	Resync() []string
	// Stalled returns a new set with the IDs of the instances that this sidecar remembers as stalled. It does not block.
	Stalled() map[string]bool
	// Report receives the result of each attempt at a task, so that the engine can show users a task that keeps failing.
	// id is the task's instance, if it has one. Report does not block.
	Report(task, id string, err error)
	// Owns reports whether placement gives an actor to this sidecar. It must not block or call the controller.
	Owns(actorType, id string) bool
}

// Options configure a Controller. All are required.
type Options struct {
	Engine  Engine
	Records *record.Store
	// Instances manages the reminders of single instances. Shared manages the reminders that cover many instances.
	Instances, Shared ReminderClient
	// ExpiryIsScheduled reports whether a reminder is going to purge an ended instance.
	ExpiryIsScheduled func(context.Context, record.Summary) (bool, error)
	// RunQueues returns the queues in which workflows wait to start because of a maxRunning limit or an ordering key.
	// It is a function because those queues depend on the Controller, and so do not exist yet when New is called.
	RunQueues func() RunQueues
	// Clock is the source of the reminders' due times, and must agree with the scheduler's clock.
	Clock clock.PassiveClock
	Log   *slog.Logger
}

// Controller recovers the instances of one app. It has no goroutine before its first use, and is safe for concurrent
// use.
type Controller struct {
	o      Options
	ctx    context.Context //nolint:containedctx // of the workers and the loop
	cancel context.CancelFunc
	// deletions has the tasks that delete reminders, and queue has all other tasks. With one queue, deletions could occupy
	// all workers while the scheduler is down.
	queue, deletions *queue
	renewing         singleflight.Group
	wake             chan struct{}
	started          sync.Once
	running          sync.WaitGroup

	mu        sync.Mutex
	reminder  sidecarReminder
	protected map[string]protection
	// holds counts the operations in progress, such as a handover of instances, that need the sidecar's crash-recovery
	// reminder. lastUsed is when such an operation, or an instance's work, last ended.
	holds    int
	lastUsed time.Time
	// nextScan is the timer of the periodic scan, or nil. earliestScan is the earliest time for a scan after a failed
	// write, so that a failing store is not scanned constantly.
	nextScan     *time.Timer
	earliestScan time.Time
}

// New returns a Controller that works until ctx ends or Close is called.
func New(ctx context.Context, o Options) *Controller {
	ctx, cancel := context.WithCancel(ctx)
	c := &Controller{o: o, ctx: ctx, cancel: cancel, wake: make(chan struct{}, 1), protected: make(map[string]protection)}
	c.queue = newQueue(&c.o, c.run)
	c.deletions = newQueue(&c.o, c.run)
	return c
}

// Close stops the controller and waits for its goroutines. If work is unfinished, the sidecar's crash-recovery reminder
// stays in the scheduler, so that another sidecar takes over.
func (c *Controller) Close() {
	c.cancel()
	c.start()
	c.running.Wait()
	c.deleteReminderIfIdle(0)
}

// QueueFull queues a task that makes an instance's owner resend the unfinished work and recreate the reminders.
func (c *Controller) QueueFull(id string) { c.add(task{kind: reconcileFully, id: id}, 0) }

// Resync queues another attempt for the instances that may be able to continue, such as stalled ones after a new worker
// has connected. It does not block.
func (c *Controller) Resync() {
	for _, id := range c.o.Engine.Resync() {
		c.add(task{kind: reconcile, id: id}, 0)
	}
}

func (c *Controller) add(t task, delay time.Duration) {
	c.start()
	c.queue.add(t, delay)
	c.wakeLoop()
}

// run makes one attempt at a task. The queue retries after an error.
func (c *Controller) run(ctx context.Context, t task) error {
	if t.isReview() {
		return c.review(ctx, t)
	}
	if t.id == "" {
		return c.scan(ctx, t.kind)
	}
	ctx, cancel := context.WithTimeout(ctx, CommitTimeout)
	defer cancel()
	if t.kind == deleteReminder {
		return c.o.Instances.Delete(ctx, t.id, t.reminder)
	}
	return c.o.Engine.ReconcileInstance(ctx, t.id, t.kind == reconcileFully)
}

func (c *Controller) owns(id string) bool { return c.o.Engine.Owns(c.o.Instances.ActorType, id) }

func (c *Controller) start() {
	c.started.Do(func() {
		c.queue.start(c.ctx, &c.running)
		c.deletions.start(c.ctx, &c.running)
		c.running.Go(c.runLoop)
	})
}

func (c *Controller) wakeLoop() {
	c.start()
	goroutine.Wake(c.wake)
}

// runLoop does the controller's periodic work. Once per Interval, it renews the sidecar's crash-recovery reminder if
// necessary, and queues the instances that are worth another attempt. When no work is left, the loop deletes the
// reminder and sleeps until wakeLoop is called.
func (c *Controller) runLoop() {
	var tick <-chan time.Time
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.wake:
			if tick == nil {
				tick = time.After(Interval)
			}
			c.mu.Lock()
			moved := c.reminder.current.name != "" && c.reminder.confirmed.IsZero()
			c.mu.Unlock()
			// If placement has moved the actor to which this sidecar's crash-recovery reminder belongs, the reminder
			// will fire at another replica. Replace the reminder before then, or that replica would conclude that this
			// sidecar has crashed, and scan all of the app's instances.
			if moved && !c.deleteReminderIfIdle(0) {
				c.keepReminder()
			}
		case <-tick:
			tick = nil
			if !c.deleteReminderIfIdle(Interval) {
				tick = time.After(Interval)
				c.keepReminder()
				c.Resync()
			}
		}
	}
}
