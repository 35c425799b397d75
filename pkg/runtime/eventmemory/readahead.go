package eventmemory

import (
	"cmp"
	"context"
	"sync"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
)

// Most brokers send a number of events, whatever their sizes. So their drivers ask how many events of the recent sizes
// fit, with Reserve or Window, and announce each one with Arrived.

const (
	// rampFactor is how many further events may be requested for each one that has arrived. The first reads therefore
	// have 1, 5 and 25 events, and a small first event does not let a whole batch of large ones in.
	rampFactor = 4
	// The expected size falls by 1/sizeDecay with each smaller event.
	sizeDecay = 32
)

// Reserve waits until the driver may read, and returns how many events, from 1 to most. Their expected bytes count
// until done is called, which is idempotent. It fails only if ctx ends.
func (a *Account) Reserve(ctx context.Context, most int) (count int, done func(), err error) {
	if a == nil {
		return most, func() {}, nil
	}
	var bytes int64
	err = a.await(ctx, func() bool {
		room := a.allowance() - a.used
		// The next event may be small, so only the events that are really there can block a topic.
		mayOverdraw := room > 0 && a.pool.overdraftLeft() > 0
		if room < a.expectedSize() && !mayOverdraw && !a.mayReadOne() {
			return false
		}
		count = a.eventsIn(room, most)
		bytes = int64(count) * a.expectedSize()
		a.reserve(bytes)
		return true
	})
	return count, sync.OnceFunc(func() { a.pool.update(func() { a.reserve(-bytes) }) }), err
}

// reserve changes the bytes that the account's running reads expect. The caller holds the lock.
func (a *Account) reserve(bytes int64) {
	a.pool.reserved += bytes
	a.add(bytes)
}

// Window returns how many events, from 1 to most, the broker may send at any later time. Nothing is reserved for them,
// because an idle topic would keep that memory. Instead, the windows of all accounts fit into the overdraft together.
func (a *Account) Window(most int) int {
	if a == nil {
		return most
	}
	a.pool.mu.Lock()
	defer a.pool.mu.Unlock()
	return a.eventsIn(min(a.allowance(), (overdraft-1)*a.pool.share/max(a.pool.accounts, 1)), most)
}

// Arrived counts an event of size bytes that the driver has read, until Hold takes it over or Discard is called.
func (a *Account) Arrived(size int) {
	if a == nil {
		return
	}
	a.pool.update(func() {
		a.seen++
		a.largest = max(weight(size), a.largest-a.largest/sizeDecay)
		a.ahead += weight(size)
		a.add(weight(size))
	})
}

// Discard reverses Arrived for an event that the driver does not pass on.
func (a *Account) Discard(size int) {
	if a == nil {
		return
	}
	a.pool.update(func() {
		a.ahead -= weight(size)
		a.add(-weight(size))
	})
}

func (a *Account) expectedSize() int64 { return cmp.Or(a.largest, defaults.MaxBodySize) }

func (a *Account) eventsIn(bytes int64, most int) int {
	return int(max(min(bytes/a.expectedSize(), 1+rampFactor*a.seen, int64(most)), 1))
}

// Queued counts a change of a driver's own queue, in bytes, which includes the events in delivery. It is for a driver
// that reads by size, and pauses by Level.
func (a *Account) Queued(change int) {
	if a == nil {
		return
	}
	a.pool.update(func() {
		a.driverCounts = true
		a.add(int64(change))
	})
}

// Level says how much of its memory an account has used.
type Level int

const (
	// Free means that the driver may read ahead.
	Free Level = iota
	// Full means that the driver should read only for a partition that has no event.
	Full
	// Exhausted means that the driver should read nothing.
	Exhausted
)

// Level returns the account's level. Other accounts change it too.
func (a *Account) Level() Level {
	if a == nil {
		return Free
	}
	a.pool.mu.Lock()
	defer a.pool.mu.Unlock()
	switch {
	case a.pool.overdraftLeft() <= 0 && a.mayReadOne():
		return Full
	case 2*a.used >= a.pool.overdraftLeft():
		return Exhausted
	case a.used >= a.allowance():
		return Full
	}
	return Free
}

// Share returns the bytes that all accounts share, or 0 without a limit.
func (a *Account) Share() int64 {
	if a == nil {
		return 0
	}
	return a.pool.share
}
