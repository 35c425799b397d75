package engine

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
)

// These begin the names of the recovery reminders of the type reservedactor.Sweeper.
const (
	leasePrefix = reservedactor.RecoveryPrefix + "sidecar-"
	againPrefix = reservedactor.RecoveryPrefix + "again-"
)

const (
	// leaseValid is how long after its last firing a lease is trusted to exist.
	leaseValid = 5 * recoverEvery
	// sweepAgainAfter is the time from the sweep for a lease to a second one. The lease's sidecar may only have been slow
	// or paused. All commits that it has begun under the lease, up to leaseValid after the last firing, are over by then.
	sweepAgainAfter = 2 * commitTimeout
	// maxLeaseActors limits the search for an actor of this sidecar. It needs about as many tries as the app has replicas.
	maxLeaseActors = 10_000
	// leaseDeleteTimeout limits how long the deletion of a lease delays a shutdown.
	leaseDeleteTimeout = time.Second
)

// lease is the one recovery reminder that protects all claims of a sidecar. The zero value is none.
//
// It belongs to an actor that placement gives to this sidecar, so it fires here while the sidecar lives. A sidecar
// that gets a firing with an unknown name sweeps the instances that the store's index lists as working.
type lease struct {
	actor, name string
	// confirmed is when it was last known to exist.
	confirmed time.Time
}

// usesIndex reports whether commits tell the store's index which instances have work, and when they expire.
func (e *Engine) usesIndex() bool { return e.opts.AllSweep != nil && e.opts.Records.Indexed() }

func (e *Engine) ownsSweeper(id string) bool {
	return e.opts.Actors.Owns(host.Actor{Type: e.sweeperType, ID: id})
}

func (c *claims) currentLease() lease {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lease
}

func (e *Engine) isValid(l lease) bool {
	return l.name != "" && time.Since(l.confirmed) < leaseValid && e.ownsSweeper(l.actor)
}

// holdLease makes sure that the sidecar has a valid lease. It returns false if it can have none.
func (e *Engine) holdLease(ctx context.Context) (bool, error) {
	if !e.usesIndex() || !e.opts.AllSweep(ctx) {
		return false, nil
	}
	if e.isValid(e.claims.currentLease()) {
		return true, nil
	}
	select {
	case r := <-e.leasing.DoChan("", func() (any, error) { return e.renewLease() }):
		held, _ := r.Val.(bool)
		return held, r.Err
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// renewLease replaces a lease that is not valid. The new one has another name, because a sweep may be about to delete
// the old one.
func (e *Engine) renewLease() (bool, error) {
	if e.isValid(e.claims.currentLease()) {
		return true, nil
	}
	next := lease{name: randomName(leasePrefix), confirmed: time.Now()}
	for n := 0; next.actor == ""; n++ {
		if n == maxLeaseActors {
			return false, nil
		}
		if id := strconv.Itoa(n); e.ownsSweeper(id) {
			next.actor = id
		}
	}
	if err := e.repeatReminder(e.ctx, e.sweeperType, next.actor, next.name, recoverEvery); err != nil {
		return false, err
	}
	c := &e.claims
	c.mu.Lock()
	if e.ctx.Err() != nil { // Close would miss this lease.
		c.mu.Unlock()
		e.deleteLease(e.ctx, next)
		return false, host.ErrMoved
	}
	// This is zero if instances have left in the meantime, so that the old lease still causes their sweep.
	old := c.retireLease()
	c.lease = next
	e.watchClaims()
	c.mu.Unlock()
	e.deleteLease(e.ctx, old)
	return true, nil
}

// retireLease takes the lease away, and returns it for deletion. The caller holds mu.
func (c *claims) retireLease() lease {
	old := c.lease
	c.lease = lease{}
	c.retired = cmp.Or(old.name, c.retired)
	return old
}

// deleteLease ignores errors, because a lease that is left only causes a sweep.
func (e *Engine) deleteLease(ctx context.Context, l lease) {
	if l.name == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseDeleteTimeout)
	defer cancel()
	_ = e.opts.Scheduler.Delete(ctx, &schedulerv1.DeleteJobRequest{Name: l.name, Metadata: e.opts.Scheduler.ReminderMetadata(e.sweeperType, l.actor)})
}

// noteLeaseFiring reports whether a firing is of this sidecar's lease, or of the one that it has retired.
func (c *claims) noteLeaseFiring(name string) (current, retired bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lease.name == name {
		c.lease.confirmed = time.Now()
	}
	return c.lease.name == name, c.retired == name
}

// handleSweeperFiring handles a recovery reminder of the type reservedactor.Sweeper. After an error, it fires again.
func (e *Engine) handleSweeperFiring(ctx context.Context, actor, name string) error {
	current, retired := e.claims.noteLeaseFiring(name)
	if retired {
		e.deleteLease(ctx, lease{actor: actor, name: name})
	}
	if current || retired {
		return nil
	}
	if err := e.sweepWorking(ctx); err != nil {
		return err
	}
	suffix, isLease := strings.CutPrefix(name, leasePrefix)
	if !isLease {
		return nil
	}
	if err := e.createReminder(ctx, e.sweeperType, actor, againPrefix+suffix, dueAt(e.opts.Clock.Now().Add(sweepAgainAfter))); err != nil {
		return err
	}
	e.deleteLease(ctx, lease{actor: actor, name: name})
	return nil
}

// sweepWorking makes the owner of each working instance claim it. An instance that fails does not hold up the others.
func (e *Engine) sweepWorking(ctx context.Context) error {
	var calls errgroup.Group
	calls.SetLimit(maxRecovering)
	listErr := e.opts.Records.Working(ctx, func(id string) {
		calls.Go(func() error { return e.sweepInstance(ctx, id) })
	})
	if err := calls.Wait(); err != nil {
		return err
	}
	return listErr
}

func (e *Engine) sweepInstance(ctx context.Context, id string) error {
	if e.opts.AllSweep == nil || !e.opts.AllSweep(ctx) {
		// The owner may be an older sidecar. Only a recovery reminder makes it send the messages of an instance that has ended.
		return e.createReminder(ctx, e.workflowType, id, randomName(reservedactor.RecoveryPrefix), dueAt(e.opts.Clock.Now()))
	}
	err := e.call(ctx, address{id: id, expectation: expectation{sweep: true}}, methodRecover, nil, nil)
	if permanent.FromInstance(err) {
		return nil
	}
	return err
}

// serveSweep answers methodRecover for a sweep. It returns nil once the instance has a protected claim. That needs
// no read of the store if its work is sent from here already.
func (e *Engine) serveSweep(ctx context.Context, id string) error {
	id = strings.Clone(id)
	owned := func() bool { return e.opts.Actors.Owns(host.Actor{Type: e.workflowType, ID: id}) }
	if err := e.claim(id, owned); err != nil {
		return err
	}
	if err := e.protect(ctx, id, false); err != nil {
		return err
	}
	// An instance that has left before there was a lease causes no other sweep, so this one must follow it.
	if err := e.claim(id, owned); err != nil {
		return err
	}
	if !e.claims.get(id).armed {
		_ = e.review(ctx, id) // reviewClaims tries again.
	}
	return ctx.Err()
}
