package eventmemory

import (
	"context"
	"sync/atomic"
	"time"
)

// Account counts the bytes of one subscription. It is safe for concurrent use. A nil *Account has no limit, and never waits.
type Account struct {
	pool    *Pool
	blocked func()
	waiters atomic.Int64

	// used has all bytes of the account, and counted those of them that the pool's sum includes.
	used, counted int64
	// ahead and held are the parts of used that come from Arrived and from Hold.
	ahead, held int64
	// largest is the size of the largest recent event, and seen the number of all events.
	largest, seen int64
	// driverCounts says that the driver reports all bytes with Queued, so Hold adds none.
	driverCounts bool
	closed       bool
}

type contextKey struct{}

// Open returns a new account, and a context in which the driver finds it. blocked is called when the subscription has
// waited for blockedAfter. The caller closes the account when the subscription has ended.
func (p *Pool) Open(ctx context.Context, blocked func()) (context.Context, *Account) {
	if p == nil {
		return ctx, nil
	}
	a := &Account{pool: p, blocked: blocked}
	p.update(func() { p.accounts++ })
	return context.WithValue(ctx, contextKey{}, a), a
}

// Of returns the account in the context of a subscription, or nil.
func Of(ctx context.Context) *Account {
	a, _ := ctx.Value(contextKey{}).(*Account)
	return a
}

// Close frees all bytes of the account, including those of events that were read and never delivered.
func (a *Account) Close() {
	if a == nil {
		return
	}
	a.pool.update(func() {
		a.add(-a.used)
		a.closed = true
		a.pool.accounts--
	})
}

// Hold waits until the delivery of an event with size bytes may begin. It never waits if the account holds no other
// event, because this one is in memory anyway. It fails only if ctx ends. Otherwise the caller calls Release.
func (a *Account) Hold(ctx context.Context, size int) error {
	if a == nil {
		return nil
	}
	bytes := weight(size)
	return a.await(ctx, func() bool {
		if a.held > 0 && a.held+bytes > a.allowance() {
			return false
		}
		announced := min(a.ahead, bytes)
		a.ahead -= announced
		a.held += bytes
		if !a.driverCounts {
			a.add(bytes - announced)
		}
		return true
	})
}

// Release frees the bytes of an event that Hold has counted.
func (a *Account) Release(size int) {
	if a == nil {
		return
	}
	a.pool.update(func() {
		a.held -= weight(size)
		if !a.driverCounts {
			a.add(-weight(size))
		}
	})
}

// IsWaiting reports whether a read or a delivery of the subscription waits for memory.
func (a *Account) IsWaiting() bool { return a != nil && a.waiters.Load() > 0 }

// IsHalfFull reports whether the events in delivery take more than half of the account's memory, or block others.
func (a *Account) IsHalfFull() bool {
	if a == nil {
		return false
	}
	a.pool.mu.Lock()
	defer a.pool.mu.Unlock()
	return a.held > a.allowance()/2 || a.IsWaiting()
}

// BeginWait notes that the subscription gets no further events for lack of memory, until end is called once. A driver
// calls it if it holds its broker back without Reserve. The account must not be nil.
func (a *Account) BeginWait() (end func()) {
	a.waiters.Add(1)
	warning := time.AfterFunc(blockedAfter, a.blocked)
	return func() {
		warning.Stop()
		a.waiters.Add(-1)
	}
}

func weight(size int) int64 { return int64(size) + eventOverhead }
