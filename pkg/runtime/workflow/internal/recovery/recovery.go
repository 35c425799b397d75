// Package recovery makes workflow instances go on after a crash, a move, or a restore of the store or the scheduler.
//
// It is shaped like a Kubernetes controller, and has three parts:
//   - The queue has the IDs of instances that may stand still. Workers pass each to Engine.ReconcileInstance until that succeeds.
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

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/internal/system/notify"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/reminders"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

const (
	// Interval is the period of recovery reminders, and of the controller's resync.
	Interval = 3 * time.Second
	// CommitTimeout limits a write of the engine. One that has failed cannot reach the store later than that.
	CommitTimeout = time.Minute
)

// Engine is what the controller needs of the workflow engine. It is called from many goroutines.
type Engine interface {
	// ReconcileInstance makes the owner of an instance, which may be another sidecar, send the unfinished work that nobody
	// does. With full, the owner also creates the instance's reminders again. It blocks until the owner has responded.
	ReconcileInstance(ctx context.Context, id string, full bool) error
	// Resync returns the protected instances of this sidecar that should be reconciled now. It does not block.
	Resync() []string
	// Report gets the result of each attempt at a task, so that one which keeps failing is logged and shown. id is
	// empty for a task of the whole app. It does not block.
	Report(task, id string, err error)
	// Owns reports whether placement gives an actor to this sidecar. It must not block or call the controller.
	Owns(actorType, id string) bool
	// AllScan reports whether all replicas of the app can handle a sidecar's recovery reminder. Older releases cannot.
	AllScan(ctx context.Context) bool
}

// Options configure a Controller. All are required.
type Options struct {
	Engine  Engine
	Records *record.Store
	// Instances has the reminders of single instances, and Shared those of the whole app.
	Instances, Shared reminders.Client
	// ExpiryIsScheduled reports whether a reminder is going to purge an ended instance.
	ExpiryIsScheduled func(context.Context, record.Summary) (bool, error)
	// RunQueues is a function, because the queues are created with the Controller as one of their options.
	RunQueues func() RunQueues
	// Clock is the scheduler's.
	Clock clock.PassiveClock
	Log   *slog.Logger
}

// Controller recovers the instances of one app. It has no goroutine before its first use, and is safe for concurrent use.
type Controller struct {
	o      Options
	ctx    context.Context //nolint:containedctx // of the workers and the loop
	cancel context.CancelFunc
	// deletions has its own workers, so that a scheduler that is down holds up no instance.
	queue, deletions *queue
	renewing         singleflight.Group
	wake             chan struct{}
	started          sync.Once
	running          sync.WaitGroup

	mu        sync.Mutex
	reminder  sidecarReminder
	protected map[string]protection
	// holds counts the callers that are about to add to protected or to the queue. lastUsed is when the last one ended.
	holds    int
	lastUsed time.Time
	// nextScan starts the periodic scan, or is nil. A failed write causes no scan before earliestScan.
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

// Close waits for the goroutines. It leaves the sidecar's reminder if another sidecar has to take something over.
func (c *Controller) Close() {
	c.cancel()
	c.start()
	c.running.Wait()
	c.deleteReminderIfIdle(0)
}

// queueFull asks for a full reconciliation of an instance, whoever owns it.
func (c *Controller) queueFull(id string) { c.add(task{kind: reconcileFully, id: id}, 0) }

// Resync queues the instances that Engine.Resync names, as the controller does in each Interval. It does not block.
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

// run is what a worker of the queue does.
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
	mayBeOlderSidecar := !c.owns(t.id) && !c.o.Engine.AllScan(ctx)
	if t.kind == reconcile && mayBeOlderSidecar {
		// Only a recovery reminder makes such an owner send the messages of an instance that has ended.
		return c.o.Instances.Create(ctx, reminders.Reminder{ActorID: t.id, Name: randomName(reservedactor.RecoveryPrefix), Due: c.o.Clock.Now()})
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
	notify.Send(c.wake)
}

// runLoop keeps the sidecar's reminder, and resyncs the protected instances. It sleeps while there is no work.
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
			// A reminder whose actor has moved would make the actor's next host scan.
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
