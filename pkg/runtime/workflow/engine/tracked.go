package engine

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
)

// trackedInstance is an instance for whose unfinished work this sidecar answers. It is tracked from before a commit that
// leaves work behind until that work is done, also while it is not in memory.
type trackedInstance struct {
	// reminder is nil until one has been created.
	reminder recoveryReminder
	// armed says that the reminder exists, and that the instance's work is sent from here.
	armed bool
	// published is the id of the last lifecycle event that has left. The record learns of that only with its next commit.
	published string
}

func (r *reconciler) get(id string) trackedInstance {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tracked[id]
}

// update changes an instance if it is tracked.
func (r *reconciler) update(id string, change func(*trackedInstance)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t, ok := r.tracked[id]; ok {
		change(&t)
		r.tracked[id] = t
	}
}

// protect tracks an instance, and makes sure that it has a recovery reminder. owned runs under the lock, and must be
// false once Engine.Release has been called for the instance. The error is then host.ErrMoved.
func (r *reconciler) protect(ctx context.Context, id string, owned func() bool) error {
	if err := r.track(id, owned, nil); err != nil {
		return err
	}
	reminder := r.engine.chooseRecoveryReminder(ctx, id, r.get(id).reminder)
	if err := reminder.ensure(ctx); err != nil {
		return err
	}
	return r.track(id, owned, reminder)
}

func (r *reconciler) track(id string, owned func() bool, reminder recoveryReminder) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.engine.ctx.Err() != nil || !owned() {
		return host.ErrMoved
	}
	t := r.tracked[id]
	if reminder != nil {
		t.reminder = reminder
	}
	r.tracked[id] = t
	r.start()
	return nil
}

// untrack is for an instance that has no work left. owned is as for protect.
func (r *reconciler) untrack(id string, owned func() bool) {
	r.mu.Lock()
	t, ok := r.tracked[id]
	ends := ok && owned()
	if ends {
		delete(r.tracked, id)
		r.used = true
	}
	r.mu.Unlock()
	if ends && t.reminder != nil {
		t.reminder.release()
	}
}

// release queues the tracked instances that have left, so that their next owners take them over. An instance with a
// reminder of its own needs no call, because the reminder follows it. Without handOver, it forgets them and all that
// is queued. The caller holds Engine.mu.
func (r *reconciler) release(gone func(id string) bool, handOver bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, t := range r.tracked {
		if !gone(id) {
			continue
		}
		delete(r.tracked, id)
		if _, hasOwn := t.reminder.(*instanceReminder); !hasOwn {
			r.add(id, repairWork)
		}
	}
	if !handOver {
		clear(r.queue)
		r.doubtedAt = time.Time{}
	}
	r.reminder.distrustIfMoved()
}

// queueTracked queues the tracked instances whose takeover has failed, and the stalled ones that should try again. With
// thorough, it also queues those whose activities may be lost. An instance whose activities wait or run is not loaded.
func (r *reconciler) queueTracked(thorough bool) {
	e := r.engine
	due := e.resolvableStalls()
	var armed []string
	r.mu.Lock()
	for id, t := range r.tracked {
		if !t.armed {
			due = append(due, id)
		} else if thorough {
			armed = append(armed, id)
		}
	}
	r.mu.Unlock()
	for _, id := range armed {
		if len(e.opts.Activities.Unfinished(id)) == 0 && !e.isEvictedAsStalled(id) {
			due = append(due, id)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range due {
		r.add(id, repairWork)
	}
}

// needsReminder reports whether the sidecar's own reminder protects something.
func (r *reconciler) needsReminder() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.tracked {
		if t.reminder == recoveryReminder(r.reminder) {
			return true
		}
	}
	return !r.doubtedAt.IsZero()
}
