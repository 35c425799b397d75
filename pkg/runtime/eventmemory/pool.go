// Package eventmemory divides the memory for events among all subscriptions of a sidecar. Each subscription has an
// Account, which counts the events that its driver has read ahead, and those that are being delivered.
//
// An account may use two thirds of what the others leave of the share, so one that hangs never takes it all. When the
// share is used up, each account still gets a small part or one event, until all together have three times the share.
// After that, small events go on, and an account without events may read one while the process has room for it.
package eventmemory

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

const (
	// overdraft is how many times the share the accounts may use together, so that each can have one event.
	overdraft = 3
	// Each account may use 1/guaranteedParts of the share, unless the last share of the overdraft has begun.
	guaranteedParts = 32
	// leastAllowance is how many bytes an account may always use.
	leastAllowance = 64 << 10
	// eventOverhead is added to the size of each event, in bytes. It covers the goroutines and the connection of a delivery.
	eventOverhead = 10 << 10
	// blockedAfter is how long a subscription waits for memory before that is reported.
	blockedAfter = 5 * time.Second
	// recheckEvery is how often a waiting subscription looks whether the process has room.
	recheckEvery = time.Second
)

// Pool has the memory of all accounts. It is safe for concurrent use. A nil *Pool has no limit.
type Pool struct {
	share   int64
	process *memory.Pool

	mu sync.Mutex // also protects the accounts
	// reserved is the part of used that belongs to running reads, which no measurement shows yet.
	used, reserved int64
	accounts       int64
	waiting        []*waiter // in the order of arrival
}

type waiter struct {
	try     func() bool
	granted chan struct{}
}

// NewPool returns a pool for a share in bytes, or nil if that is 0. Without process, the overdraft is a strict limit.
func NewPool(share int64, process *memory.Pool) *Pool {
	if share == 0 {
		return nil
	}
	return &Pool{share: share, process: process}
}

// update calls change with the lock held, and then gives the free memory to those who wait.
func (p *Pool) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.waiting = slices.DeleteFunc(p.waiting, func(w *waiter) bool {
		granted := w.try()
		if granted {
			close(w.granted)
		}
		return granted
	})
}

// await calls try with the lock held, at once and after each update, until it succeeds. It fails only if ctx ends.
func (a *Account) await(ctx context.Context, try func() bool) error {
	p := a.pool
	p.mu.Lock()
	if done := try(); done {
		p.mu.Unlock()
		return nil
	}
	w := &waiter{try, make(chan struct{})}
	p.waiting = append(p.waiting, w)
	p.mu.Unlock()

	end := a.BeginWait()
	defer end()
	for ctx.Err() == nil {
		select {
		case <-w.granted:
			return nil
		case <-ctx.Done():
		case <-time.After(recheckEvery):
			a.recheck()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.waiting, w)
	if i < 0 {
		return nil // try has succeeded meanwhile
	}
	p.waiting = slices.Delete(p.waiting, i, i+1)
	return ctx.Err()
}

// recheck lets an account without events use memory that other work has freed, of which the pool is not told.
func (a *Account) recheck() {
	a.pool.mu.Lock()
	isEmpty := a.used == 0
	a.pool.mu.Unlock()
	if isEmpty && a.pool.process != nil {
		a.pool.process.CollectGarbage()
		a.pool.update(func() {})
	}
}

// mayReadOne reports whether the account has no event, and the process has room for one. The caller holds the lock.
func (a *Account) mayReadOne() bool {
	return a.used == 0 && a.pool.process.HasRoom(memory.Events, a.pool.reserved+a.expectedSize())
}

// allowance returns how many bytes the account may use at present. The caller holds the lock.
func (a *Account) allowance() int64 {
	p := a.pool
	others := p.used - a.counted
	allowed := max((p.share-others)*2/3, leastAllowance)
	if others < (overdraft-1)*p.share {
		return max(allowed, p.share/guaranteedParts)
	}
	return allowed
}

// overdraftLeft returns how many more bytes the accounts may use for single events. The caller holds the lock.
func (p *Pool) overdraftLeft() int64 { return overdraft*p.share - p.used }

// add changes the bytes that the account uses. The caller holds the lock.
func (a *Account) add(bytes int64) {
	if a.closed {
		return
	}
	a.used += bytes
	// A huge event, or a driver that cannot stop its broker, must not use up the overdraft of all others.
	counted := min(a.used, a.pool.share)
	a.pool.used += counted - a.counted
	a.counted = counted
}
