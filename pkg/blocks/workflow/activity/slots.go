package activity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

const (
	// patience is how long a task without a reservation waits for a slot before the replica declines it. A limit for all
	// replicas needs that time for a call of the scheduler.
	patience = 100 * time.Millisecond
	// keepReserved is how long a slot stays free for an owner that has reserved it, and may have died since.
	keepReserved = 2 * time.Second
	// maxSlotID limits the ID of a reservation, in bytes.
	maxSlotID = 64
)

// errNoSlot means that a task has not run, and must wait at its owner.
var errNoSlot = errors.New("the replica has no free slot for the activity")

// ticket names a reservation. Only the app that has made it can use it, and only for an activity with that name.
type ticket struct{ appID, name, id string }

// share has the slot, the permits and the pace that one task holds. The zero value holds nothing.
type share struct {
	// release frees the slot.
	release func()
	// permits has the slot's permits. If keyAdmitted is set, it also has the permits of the per-key limits.
	permits     *slots.Share
	keyAdmitted bool
	// leavePace is from awaitPace, and gets succeeded when the share is freed.
	leavePace func(bool)
	succeeded bool
}

// waive frees a share.
func (s share) waive() {
	if s.release != nil {
		s.permits.Release()
		s.release()
		s.leavePace(s.succeeded)
	}
}

// reservation is a slot of this sidecar that waits for its task.
type reservation struct {
	share
	expiry *time.Timer
}

// entrance says how a task gets its slot.
type entrance struct {
	// share comes from the task's reservation. Without a reservation, it is zero until enterSlot fills it.
	share
	// mayDecline says that the task's owner can queue the task, and hasKey that the owner has sent the instance's key. Older
	// sidecars do neither.
	mayDecline, hasKey bool
	key                string
	// onlyJoins says that the task is withdrawn: the call may wait for an existing run, but must not begin one.
	onlyJoins bool
	// repeatable says that the call had the repeatableHeader.
	repeatable bool
}

func (e *executor) hashed(name string) bool { return e.o.Hashed != nil && e.o.Hashed(name) }

// takeSlot waits for the pace of an activity, and then for Options.Reserve, whose slots other activities may need.
func (e *executor) takeSlot(ctx context.Context, name string) (taken share, err error) {
	if taken.leavePace, err = e.awaitPace(ctx, name); err != nil {
		return share{}, err
	}
	claim := slots.ClaimOf(ctx)
	taken.permits = new(slots.Share)
	claim.Share = taken.permits
	release, err := e.o.Reserve(slots.WithClaim(ctx, &claim), name)
	if err != nil {
		taken.leavePace(false)
		return share{}, err
	}
	taken.release = release
	return taken, nil
}

// reserve waits for a free slot, and keeps it for keepReserved. It responds with yes, with yesForKey if the owner knows
// keys and must call reserveKey next, and with "" if the owner is to send its task without a reservation: that task is
// hashed, or will be denied.
func (e *executor) reserve(ctx context.Context, t ticket, knowsKeys bool) (response string, _ error) {
	if len(t.id) > maxSlotID {
		return "", fmt.Errorf("%w: the header %s has more than %d bytes", host.ErrInvalid, slotHeader, maxSlotID)
	}
	if e.o.Reserve == nil || e.hashed(t.name) || !e.o.Access.NamesActivity(t.appID, t.name) {
		return "", nil
	}
	taken, err := e.takeSlot(ctx, t.name)
	if err != nil {
		return "", err
	}
	response = yes
	if knowsKeys && e.hasKeyLimits(t.name) {
		response = yesForKey
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case ctx.Err() != nil: // the owner has given up
		taken.waive()
		return "", ctx.Err()
	case e.reserved[t] != nil: // the owner has repeated the call
		taken.waive()
	default:
		e.reserved[t] = &reservation{taken, time.AfterFunc(keepReserved, func() { e.claim(t).waive() })}
	}
	return response, nil
}

// claim takes the reservation of a ticket, if there is one. The caller must pass the result to execute, or waive it.
func (e *executor) claim(t ticket) entrance {
	entry := entrance{mayDecline: t.id != ""}
	e.mu.Lock()
	defer e.mu.Unlock()
	if kept := e.reserved[t]; kept != nil {
		delete(e.reserved, t)
		kept.expiry.Stop()
		entry.share = kept.share
	}
	return entry
}

// runInSlot waits for a slot, and runs an activity in it. The error is errNoSlot if no slot has become free in time, or if
// the instance's key is at a limit.
func (e *executor) runInSlot(ctx context.Context, appID string, entry entrance, req *protos.ActivityRequest) (*protos.ActivityResponse, error) {
	if e.o.Reserve != nil {
		claim := slots.ClaimOf(ctx)
		err := e.enterSlot(claim.Wait, req.GetName(), &entry)
		defer func() { entry.waive() }()
		if err != nil {
			return nil, err
		}
		claim.Share = entry.permits
		ctx = workers.Admitted(slots.WithClaim(ctx, &claim))
	}
	e.executing.Add(1)
	defer e.executing.Add(-1)
	repeatable := entry.repeatable
	if appID == e.o.AppID {
		repeatable = e.o.Failures().Covers(req.GetName())
	}
	res, err := e.runObserved(ctx, appID, repeatable, req)
	entry.succeeded = err == nil && res.GetFailureDetails() == nil
	return res, err
}

// enterSlot waits for a slot, unless the task has reserved one, and then admits its key.
func (e *executor) enterSlot(ctx context.Context, name string, entry *entrance) (err error) {
	if entry.release == nil {
		if entry.share, err = e.awaitSlot(ctx, name, entry.mayDecline); err != nil {
			return err
		}
	}
	err = e.admitKey(ctx, name, entry)
	withdrawn := errors.Is(context.Cause(ctx), errNoSlot)
	if err != nil && withdrawn {
		return errNoSlot
	}
	return err
}

// admitKey takes the permits of a task's key, unless its reservation has them.
func (e *executor) admitKey(ctx context.Context, name string, entry *entrance) error {
	if entry.hasKey && !entry.keyAdmitted {
		ofKey, refused, err := e.tryKey(ctx, name, entry.key)
		if err != nil {
			return err
		}
		if refused != nil {
			return errNoSlot
		}
		entry.permits.AddKey(entry.key, ofKey)
	}
	return nil
}

func (e *executor) awaitSlot(ctx context.Context, name string, mayDecline bool) (share, error) {
	if mayDecline && !e.hashed(name) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, patience, errNoSlot)
		defer cancel()
	}
	waiting := &e.admitting
	if e.isShared(queueKey{e.o.AppID, name}) {
		waiting = &e.throttled
	}
	waiting.Add(1)
	defer waiting.Add(-1)
	taken, err := e.takeSlot(ctx, name)
	// A replica that is being stopped has no worker, but stays in the tables until its running activities have ended.
	declines := errors.Is(context.Cause(ctx), errNoSlot) || mayDecline && errors.Is(err, workers.ErrNoWorker)
	if err != nil && declines {
		return share{}, errNoSlot
	}
	return taken, err
}
