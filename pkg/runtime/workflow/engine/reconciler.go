package engine

import (
	"context"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
)

const (
	// maxRecovering limits the instances that the reconciler handles at once.
	maxRecovering = 32
	// secondPassAfter is the time from the pass for a sidecar that seems dead to a second one. That sidecar may only have
	// been slow or paused, but all commits that it has begun while it trusted its reminder are over by then.
	secondPassAfter  = 2 * commitTimeout
	secondPassPrefix = reservedactor.RecoveryPrefix + "again-"
)

// repair is what the reconciler asks of the owner of an instance. The greater one includes the other.
type repair uint8

const (
	// repairWork sends the work that nobody does.
	repairWork repair = iota
	// repairAll is Engine.Recover, which also creates the reminders again.
	repairAll
)

// reconciler is the one loop that repairs instances, in the way of a Kubernetes controller. Whatever suggests that an
// instance stands still puts its id into a queue, and the loop calls the instance's owner until that has succeeded. A
// pass finds such instances in the store.
//
// The loop runs only while the sidecar has something to answer for, and keeps the sidecar's recovery reminder for as long.
type reconciler struct {
	engine   *Engine
	reminder *sidecarReminder
	wake     chan struct{}

	mu      sync.Mutex // may be taken with Engine.mu held
	tracked map[string]trackedInstance
	queue   map[string]repair
	// adopting says that a pass over all working instances of the app is wanted, and auditing one over this sidecar's.
	adopting, auditing bool
	// running says that the loop has a goroutine, repairing that this has taken requests, and used that there has been
	// work since it last looked.
	running, repairing, used bool
	// doubtedAt is the time of the last failure that no audit has followed up, or zero.
	doubtedAt time.Time
	nextAudit *time.Timer

	// These belong to the loop.
	auditDelays                  backoff.Doubling
	adoptFailures, auditFailures failureStreak
}

func newReconciler(e *Engine) *reconciler {
	return &reconciler{
		engine: e, reminder: &sidecarReminder{engine: e}, wake: make(chan struct{}, 1),
		tracked: make(map[string]trackedInstance), queue: make(map[string]repair),
		auditDelays: backoff.Doubling{First: recoverEvery, Longest: auditEvery},
	}
}

// afterRelease lets the loop call the next owners. A reminder that protects nothing is deleted at once, because it may
// fire at another sidecar now.
func (r *reconciler) afterRelease() {
	r.engine.goroutines.Go(func() {
		if !r.deleteReminderIf(r.isIdle) {
			r.request(func() {})
		}
	})
}

// close runs after the loop has ended.
func (r *reconciler) close() {
	r.mu.Lock()
	r.planAudit(0)
	r.mu.Unlock()
	r.deleteReminderIf(r.isIdle)
}

// enqueue asks for the repair of an instance, whoever owns it.
func (r *reconciler) enqueue(id string, what repair) {
	r.request(func() { r.add(id, what) })
}

// add needs mu.
func (r *reconciler) add(id string, what repair) { r.queue[id] = max(r.queue[id], what) }

// request changes what is wanted under the lock, and wakes the loop. So requests that wait are merged.
func (r *reconciler) request(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	r.start()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// keepRunning keeps the loop, and with it the sidecar's reminder, until the tick after the next.
func (r *reconciler) keepRunning() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used = true
	r.start()
}

// start needs mu.
func (r *reconciler) start() {
	if !r.running && r.engine.ctx.Err() == nil {
		r.running = true
		r.engine.goroutines.Go(r.run)
	}
}

// isIdle reports whether the sidecar answers for nothing. The caller holds mu.
func (r *reconciler) isIdle() bool {
	return len(r.tracked)+len(r.queue) == 0 && !r.adopting && !r.repairing && r.doubtedAt.IsZero()
}

// deleteReminderIf deletes the sidecar's reminder if a condition holds, which runs under the lock.
func (r *reconciler) deleteReminderIf(condition func() bool) bool {
	r.mu.Lock()
	holds := condition()
	var unused actorReminder
	if holds {
		unused = r.reminder.replace(actorReminder{}, time.Time{})
	}
	r.mu.Unlock()
	r.reminder.delete(unused)
	return holds
}

// run is the loop. It ends when the sidecar has been idle from one tick to the next.
func (r *reconciler) run() {
	ticker := time.NewTicker(recoverEvery)
	defer ticker.Stop()
	for tick := 0; ; {
		select {
		case <-r.engine.ctx.Done():
			return
		case <-r.wake:
		case <-ticker.C:
			if r.deleteReminderIf(r.endIfIdle) {
				return
			}
			tick++
			r.queueTracked(tick%int(slowRecoverEvery/recoverEvery) == 0)
		}
		r.reconcile(r.engine.ctx)
	}
}

// endIfIdle needs mu.
func (r *reconciler) endIfIdle() bool {
	idle := r.isIdle() && !r.used && !r.auditing
	r.used = false
	if idle {
		// A map keeps the memory of its largest size.
		r.tracked = make(map[string]trackedInstance)
		r.running = false
	}
	return idle
}

// reconcile does all that has been requested. What fails is requested again, for the next tick.
func (r *reconciler) reconcile(ctx context.Context) {
	if r.needsReminder() {
		_ = r.reminder.ensure(ctx) // The next tick tries again.
	}
	r.mu.Lock()
	adopting := r.adopting
	auditing := r.auditing
	r.adopting = false
	r.auditing = false
	r.repairing = true
	r.mu.Unlock()

	adopted := !adopting || r.adopt(ctx) == nil
	if auditing {
		r.audit(ctx)
	}
	r.repairQueued(ctx)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.adopting = r.adopting || !adopted
	r.repairing = false
}

// repairQueued empties the queue. An instance that fails does not hold up the others.
func (r *reconciler) repairQueued(ctx context.Context) {
	r.mu.Lock()
	queue := r.queue
	r.queue = make(map[string]repair)
	r.mu.Unlock()
	var calls errgroup.Group
	calls.SetLimit(maxRecovering)
	for id, what := range queue {
		r.startRepair(ctx, &calls, id, what)
	}
	_ = calls.Wait() // No call returns an error.
}

// startRepair calls the owner of an instance as soon as the group has room, and queues the instance if that fails.
func (r *reconciler) startRepair(ctx context.Context, calls *errgroup.Group, id string, what repair) {
	calls.Go(func() error {
		if err := r.engine.callRepair(ctx, id, what); err != nil && !permanent.FromInstance(err) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.add(id, what)
		}
		return nil
	})
}

// callRepair passes a repair to the owner of an instance.
func (e *Engine) callRepair(ctx context.Context, id string, what repair) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	switch {
	case what == repairAll:
		return e.Recover(ctx, id)
	case e.owns(id):
		return e.review(ctx, id)
	case e.allReconcile(ctx):
		return e.call(ctx, address{id: id, expectation: expectation{onlyWork: true}}, methodRecover, nil, nil)
	}
	// The owner may be an older sidecar. Only a recovery reminder makes it send the messages of an instance that has ended.
	return e.createReminder(ctx, e.workflowType, id, randomName(reservedactor.RecoveryPrefix), dueAt(e.opts.Clock.Now()))
}

func (e *Engine) owns(id string) bool {
	return e.opts.Actors.Owns(host.Actor{Type: e.workflowType, ID: id})
}

// handleSidecarReminder handles a recovery reminder of the type reservedactor.Sweeper. If that is another sidecar's,
// this one takes its place: it asks for a pass, which its own reminder protects.
func (r *reconciler) handleSidecarReminder(ctx context.Context, fired actorReminder) error {
	e := r.engine
	if r.reminder.fired(ctx, fired.name) {
		return nil
	}
	if r.reminder.isRetired(fired.name) {
		r.reminder.delete(fired)
		return nil
	}
	r.keepRunning()
	if err := r.reminder.ensure(ctx); err != nil {
		return err
	}
	r.request(func() { r.adopting = true })
	suffix, repeats := strings.CutPrefix(fired.name, sidecarReminderPrefix)
	if !repeats {
		return nil
	}
	second := dueAt(e.opts.Clock.Now().Add(secondPassAfter))
	if err := e.createReminder(ctx, e.sweeperType, fired.actor, secondPassPrefix+suffix, second); err != nil {
		return err
	}
	r.reminder.delete(fired)
	return nil
}
