package engine

import (
	"context"
	"crypto/rand"
	"maps"
	"strings"
	"sync"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"golang.org/x/sync/errgroup"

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
	// maxRecovering limits the instances that one sweep or review handles at once.
	maxRecovering = 32
)

// claim says that this sidecar answers for the unfinished work of an instance. It exists from before a commit that
// leaves work behind until that work is done, also while the instance is not in memory. A recovery reminder protects
// it against the death of the sidecar: the sidecar's lease, or else one of the instance.
type claim struct {
	// armed says that a reminder protects the claim, and that the instance's work is sent from here.
	armed    bool
	reminder recoveryReminder
	// published is the id of the last lifecycle event that has left. The record learns of that only with its next commit.
	published string
}

// recoveryReminder is the repeating reminder that this sidecar has created for one instance. The zero value is none.
// Its name is random, so a sidecar that gets a firing with an unknown name knows that it must take over.
type recoveryReminder struct {
	name string
	// firings counts those since the last commit.
	firings int32
	slow    bool
	// stale says that it is older than the loaded record, so that another owner may have deleted it.
	stale bool
}

func (r recoveryReminder) mustSlowDown() bool { return !r.slow && r.firings >= slowAfter }

// claims are those of an engine, with its lease.
type claims struct {
	mu    sync.Mutex // may be taken with Engine.mu held
	byID  map[string]claim
	lease lease
	// retired is the name of the last lease that was given up for deletion. A firing of it may still be on its way.
	retired string
	// watched says that watchClaims runs, and used that a claim has ended since it last looked.
	watched, used bool
}

func (c *claims) get(id string) claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byID[id]
}

// update changes the claim of an instance, if there is one, and returns the result.
func (c *claims) update(id string, change func(*claim)) claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	held, ok := c.byID[id]
	if ok {
		change(&held)
		c.byID[id] = held
	}
	return held
}

// claim makes sure that an instance has a claim, or returns host.ErrMoved. owned runs under the lock, and must be false
// once Engine.Release has been called for the instance.
func (e *Engine) claim(id string, owned func() bool) error {
	c := &e.claims
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.ctx.Err() != nil || !owned() {
		return host.ErrMoved
	}
	if _, ok := c.byID[id]; !ok {
		c.byID[id] = claim{}
	}
	e.watchClaims()
	return nil
}

// protect makes sure that a reminder protects the claim of an instance. With replaceStale, it trusts no stale one.
func (e *Engine) protect(ctx context.Context, id string, replaceStale bool) error {
	old := e.claims.get(id).reminder
	if old.name == "" {
		held, err := e.holdLease(ctx)
		if held || err != nil {
			return err
		}
	} else if !old.stale || !replaceStale {
		return nil
	}
	name := randomName(reservedactor.RecoveryPrefix)
	if err := e.repeatReminder(ctx, e.workflowType, id, name, recoverEvery); err != nil {
		return err
	}
	e.claims.update(id, func(c *claim) { c.reminder = recoveryReminder{name: name} })
	if old.name != "" {
		e.deleteReminders(id, old.name)
	}
	return nil
}

func randomName(prefix string) string { return prefix + strings.ToLower(rand.Text()[:12]) }

func (e *Engine) repeatReminder(ctx context.Context, actorType, id, name string, every time.Duration) error {
	job := &schedulerv1.Job{Schedule: new("@every " + every.String())}
	if e.opts.ClockJumps {
		schedulerapi.SetCollapse(job)
	}
	return e.createReminder(ctx, actorType, id, name, job)
}

// handleOwnFiring counts a firing of the reminder that this sidecar has created for an instance. No owner has died
// then. It returns false if the firing is another one, or if the instance must slow the reminder down.
func (e *Engine) handleOwnFiring(id, name string) bool {
	own := e.claims.update(id, func(c *claim) {
		if c.reminder.name == name {
			c.reminder.firings++
		}
	}).reminder
	return own.name == name && !own.mustSlowDown()
}

// releaseClaims forgets the claims of instances that have left. Their reminders stay, and call the next owners. It
// returns a lease that protects nothing, which the caller must delete. The caller holds Engine.mu.
func (e *Engine) releaseClaims(gone func(id string) bool) (unused lease) {
	c := &e.claims
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.byID)
	maps.DeleteFunc(c.byID, func(id string, _ claim) bool { return gone(id) })
	if before == 0 {
		return c.retireLease()
	}
	if len(c.byID) < before {
		// The lease now fires as an unknown one.
		c.lease = lease{}
	}
	return lease{}
}

// watchClaims starts the goroutine that keeps the lease and reviews the claims, unless that runs. It ends when there
// has been no claim for a while. The caller holds claims.mu.
func (e *Engine) watchClaims() {
	if e.claims.watched || e.ctx.Err() != nil {
		return
	}
	e.claims.watched = true
	e.goroutines.Go(func() {
		ticker := time.NewTicker(recoverEvery)
		defer ticker.Stop()
		for tick := 1; ; tick++ {
			select {
			case <-e.ctx.Done():
				return
			case <-ticker.C:
			}
			if unused, idle := e.claims.endIfIdle(); idle {
				e.deleteLease(e.ctx, unused)
				return
			}
			e.reviewClaims(tick%int(slowRecoverEvery/recoverEvery) == 0)
		}
	})
}

// endIfIdle takes the lease away if there has been no claim since the last call.
func (c *claims) endIfIdle() (unused lease, idle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	idle = len(c.byID) == 0 && !c.used
	c.used = false
	if idle {
		// A map keeps the memory of its largest size.
		c.byID = make(map[string]claim)
		unused = c.retireLease()
		c.watched = false
	}
	return unused, idle
}

// reviewClaims renews the lease if necessary, and retries failed takeovers and stalls. With thorough, it also looks
// for lost activities. An instance whose activities are queued or running is not loaded.
func (e *Engine) reviewClaims(thorough bool) {
	due := e.resolvableStalls()
	var others []string
	needsLease := false
	e.claims.mu.Lock()
	for id, c := range e.claims.byID {
		needsLease = needsLease || c.reminder.name == ""
		if !c.armed {
			due = append(due, id)
		} else if thorough {
			others = append(others, id)
		}
	}
	e.claims.mu.Unlock()
	for _, id := range others {
		if len(e.opts.Activities.Unfinished(id)) == 0 && !e.isEvictedAsStalled(id) {
			due = append(due, id)
		}
	}
	if needsLease {
		_, _ = e.holdLease(e.ctx) // The next review tries again.
	}
	var reviews errgroup.Group
	reviews.SetLimit(maxRecovering)
	for _, id := range due {
		reviews.Go(func() error { return e.review(e.ctx, id) })
	}
	_ = reviews.Wait() // The claims stay, so a later review tries again.
}

// review loads an instance that has a claim, and sends the work that nobody does.
func (e *Engine) review(ctx context.Context, id string) error {
	return e.submit(ctx, id, &request{do: (*instance).review})
}
