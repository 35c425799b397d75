package engine

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"golang.org/x/sync/singleflight"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

const (
	// A recovery reminder fires every recoverEvery. After slowAfter firings without a commit, that of a single instance
	// fires every slowRecoverEvery.
	recoverEvery     = 3 * time.Second
	slowRecoverEvery = 30 * time.Second
	slowAfter        = 20
	// sidecarReminderTrust is how long after its last firing the reminder of a sidecar is assumed to exist.
	sidecarReminderTrust = 5 * recoverEvery
	// maxReminderActors limits the search for an actor of this sidecar. It needs about as many tries as the app has replicas.
	maxReminderActors = 10_000
	// reminderDeleteTimeout limits how long the deletion of a sidecar's reminder delays a shutdown.
	reminderDeleteTimeout = time.Second

	sidecarReminderPrefix = reservedactor.RecoveryPrefix + "sidecar-"
)

// recoveryReminder protects the unfinished work of an instance against the death of this sidecar. It repeats, and has a
// random name. So a sidecar that gets a firing with a name that it does not know must take over.
//
// Any goroutine may call its methods. Only ensure and fired block.
type recoveryReminder interface {
	// ensure returns nil once the reminder exists.
	ensure(ctx context.Context) error
	// coversCommit reports whether a commit needs no call of ensure. marked says that the record is marked as working.
	coversCommit(marked bool) bool
	// fired handles a firing, and reports whether that is of this reminder.
	fired(ctx context.Context, name string) bool
	// noteLoad and noteCommit say that the instance has read and written its record, and release that it has no work left.
	noteLoad()
	noteCommit()
	release()
}

func isRecoveryReminder(name string) bool {
	return strings.HasPrefix(name, reservedactor.RecoveryPrefix)
}

func randomName(prefix string) string { return prefix + strings.ToLower(rand.Text()[:12]) }

// usesIndex reports whether the store's index lists the instances that have work, and those that expire.
func (e *Engine) usesIndex() bool { return e.opts.AllSweep != nil && e.opts.Records.Indexed() }

// allReconcile reports whether no replica is of a release that knows only the reminders of single instances.
func (e *Engine) allReconcile(ctx context.Context) bool {
	return e.opts.AllSweep != nil && e.opts.AllSweep(ctx)
}

// chooseRecoveryReminder returns the reminder for an instance. One that has a reminder of its own keeps it.
func (e *Engine) chooseRecoveryReminder(ctx context.Context, id string, current recoveryReminder) recoveryReminder {
	if own, ok := current.(*instanceReminder); ok {
		return own
	}
	if e.usesIndex() && e.allReconcile(ctx) {
		return e.reconciler.reminder
	}
	return &instanceReminder{engine: e, id: id}
}

func (e *Engine) repeatReminder(ctx context.Context, actorType, id, name string, every time.Duration) error {
	job := &schedulerv1.Job{Schedule: new("@every " + every.String())}
	if e.opts.ClockJumps {
		schedulerapi.SetCollapse(job)
	}
	return e.createReminder(ctx, actorType, id, name, job)
}

// instanceReminder is the recoveryReminder of one instance. It fires at whoever owns that.
type instanceReminder struct {
	engine *Engine
	id     string

	mu   sync.Mutex
	name string
	// fresh says that it is younger than the loaded record. Another owner deletes such a reminder only after a write of
	// its own, which makes this sidecar's next commit fail.
	fresh bool
	// firings counts those since the last commit.
	firings int
	slow    bool
}

func (r *instanceReminder) ensure(ctx context.Context) error {
	if r.coversCommit(false) {
		return nil
	}
	name := randomName(reservedactor.RecoveryPrefix)
	if err := r.engine.repeatReminder(ctx, r.engine.workflowType, r.id, name, recoverEvery); err != nil {
		return err
	}
	r.replace(name)
	return nil
}

func (r *instanceReminder) release() { r.replace("") }

// replace deletes the current reminder, and notes the name of the next one, which may be empty.
func (r *instanceReminder) replace(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.name != "" {
		r.engine.deleteReminder(r.id, r.name)
	}
	r.name = name
	r.fresh = name != ""
	r.firings = 0
	r.slow = false
}

func (r *instanceReminder) coversCommit(bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fresh
}

func (r *instanceReminder) noteLoad() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fresh = false
}

func (r *instanceReminder) noteCommit() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.firings = 0
}

func (r *instanceReminder) fired(ctx context.Context, name string) bool {
	r.mu.Lock()
	own := name == r.name
	if own {
		r.firings++
	}
	slowsDown := own && !r.slow && r.firings >= slowAfter
	r.slow = r.slow || slowsDown
	r.mu.Unlock()
	if slowsDown {
		_ = r.engine.repeatReminder(ctx, r.engine.workflowType, r.id, name, slowRecoverEvery) // It only stays faster.
	}
	return own
}

// sidecarReminder is the one recoveryReminder for all instances of a sidecar. It belongs to an actor that placement
// gives to this sidecar, so it fires here while the sidecar lives. The sidecar that gets it afterwards finds the
// instances in the store's index.
type sidecarReminder struct {
	engine   *Engine
	renewing singleflight.Group

	mu      sync.Mutex
	current actorReminder
	// confirmed is when current was last known to exist.
	confirmed time.Time
	// retired is the name of the last reminder that was given up for deletion. A firing of it may still be on its way.
	retired string
}

// actorReminder names a reminder of the type reservedactor.Sweeper. The zero value is none.
type actorReminder struct{ actor, name string }

func (r *sidecarReminder) ownsActor(id string) bool {
	return r.engine.opts.Actors.Owns(host.Actor{Type: r.engine.sweeperType, ID: id})
}

func (r *sidecarReminder) isValid() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.confirmed) < sidecarReminderTrust && r.ownsActor(r.current.actor)
}

func (r *sidecarReminder) ensure(ctx context.Context) error {
	if r.isValid() {
		return nil
	}
	select {
	case result := <-r.renewing.DoChan("", func() (any, error) { return nil, r.renew() }):
		return result.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// renew replaces a reminder that is not valid. The new one has another name, because another sidecar may be about to
// delete the old one.
func (r *sidecarReminder) renew() error {
	e := r.engine
	if r.isValid() {
		return nil
	}
	began := time.Now()
	next := actorReminder{name: randomName(sidecarReminderPrefix)}
	for n := 0; next.actor == ""; n++ {
		if n == maxReminderActors {
			return fmt.Errorf("%w: placement gives this sidecar no workflows", host.ErrMoved)
		}
		if id := strconv.Itoa(n); r.ownsActor(id) {
			next.actor = id
		}
	}
	if err := e.repeatReminder(e.ctx, e.sweeperType, next.actor, next.name, recoverEvery); err != nil {
		return err
	}
	r.delete(r.replace(next, began))
	// The loop deletes the reminder once nothing needs it. That also holds if nothing does any more.
	e.reconciler.keepRunning()
	return nil
}

// replace notes the next reminder, which may be zero. It returns the old one, which the caller should delete.
func (r *sidecarReminder) replace(next actorReminder, confirmed time.Time) actorReminder {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.current
	if old.name != "" {
		r.retired = old.name
	}
	r.current = next
	r.confirmed = confirmed
	return old
}

// delete ignores errors, because a reminder that is left only causes a pass.
func (r *sidecarReminder) delete(old actorReminder) {
	if old.name == "" {
		return
	}
	e := r.engine
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.ctx), reminderDeleteTimeout)
	defer cancel()
	_ = e.opts.Scheduler.Delete(ctx, &schedulerv1.DeleteJobRequest{Name: old.name, Metadata: e.opts.Scheduler.ReminderMetadata(e.sweeperType, old.actor)})
}

// distrustIfMoved runs after a change of placement. The next host of the actor deletes the reminder, also if the actor
// returns soon.
func (r *sidecarReminder) distrustIfMoved() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current.name != "" && !r.ownsActor(r.current.actor) {
		r.confirmed = time.Time{}
	}
}

func (r *sidecarReminder) fired(_ context.Context, name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	// A reminder that is not trusted may be deleted at any moment, whatever still fires.
	if name == r.current.name && !r.confirmed.IsZero() {
		r.confirmed = time.Now()
	}
	return name == r.current.name
}

func (r *sidecarReminder) isRetired(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return name == r.retired
}

// coversCommit lets a working instance go on while the scheduler is away. Each pass finds a record that is marked.
func (*sidecarReminder) coversCommit(marked bool) bool { return marked }

func (*sidecarReminder) noteLoad()   {}
func (*sidecarReminder) noteCommit() {}
func (*sidecarReminder) release()    {}
