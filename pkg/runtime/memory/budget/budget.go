// Package budget shares a limited resource, such as bytes of memory, among classes of work. Unlike a weighted
// semaphore, it lets no class starve another, and work can wait without a goroutine.
package budget

import (
	"container/list"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Class names work that gets its permits in the order of arrival.
type Class struct {
	Name string
	// Urgent classes get free room before the others.
	Urgent bool
}

// Budget grants permits. It is safe for concurrent use.
type Budget struct {
	limit, guaranteed, ceiling int64

	mu     sync.Mutex
	used   int64
	queues map[Class]*queue // only those with a permit
}

type queue struct {
	Class
	used    int64
	waiting list.List // of *Permit
	// moved is when its first permit began to wait, or when the last waiting one was granted.
	moved time.Time
}

// Permit is a part of a Budget, or the request for one.
type Permit struct {
	budget  *Budget
	weight  int64
	granted atomic.Bool
	id      string
	since   time.Time
	notify  func()
	// queue is nil after Release, and place is nil unless the permit waits. Budget.mu protects both.
	queue *queue
	place *list.Element
}

// New returns a Budget whose permits weigh at most limit together. A class that holds no more than guaranteed gets its
// next permit regardless, so every class makes progress, also with a permit that is heavier than the limit.
func New(limit, guaranteed int64) *Budget {
	return &Budget{limit: limit, guaranteed: guaranteed, ceiling: math.MaxInt64, queues: make(map[Class]*queue)}
}

// WithCeiling reduces the guarantee to one permit for each class while all permits weigh ceiling or more. It returns b, which
// must not be in use yet.
func (b *Budget) WithCeiling(ceiling int64) *Budget {
	b.ceiling = ceiling
	return b
}

// Request returns a permit for the work with an ID, without blocking. weight must be positive. If the permit is not
// granted at once, the Release that makes room for it calls notify, which must not block.
func (b *Budget) Request(c Class, id string, weight int64, notify func()) *Permit {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.newPermit(c, weight)
	if p.queue.waiting.Len() == 0 && b.fits(p) {
		b.grant(p)
		return p
	}
	p.id = id
	p.since = time.Now()
	p.notify = notify
	if p.queue.waiting.Len() == 0 {
		p.queue.moved = p.since
	}
	p.place = p.queue.waiting.PushBack(p)
	return p
}

// Acquire is Request, but blocks until the permit is granted. The only error is the cause of ctx.
func (b *Budget) Acquire(ctx context.Context, c Class, id string, weight int64) (*Permit, error) {
	granted := make(chan struct{})
	p := b.Request(c, id, weight, func() { close(granted) })
	if p.Granted() {
		return p, nil
	}
	select {
	case <-granted:
		return p, nil
	case <-ctx.Done():
		p.Release()
		return nil, context.Cause(ctx)
	}
}

// Take grants a permit even if the budget is full. It is for work that must not wait, but that others should wait for.
func (b *Budget) Take(c Class, weight int64) *Permit {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.newPermit(c, weight)
	b.grant(p)
	return p
}

// Granted reports whether the permit is granted and not released. p may be nil.
func (p *Permit) Granted() bool { return p != nil && p.granted.Load() }

// Release returns the permit, or withdraws the request for it. It is idempotent, and p may be nil.
func (p *Permit) Release() {
	if p == nil {
		return
	}
	for _, next := range p.budget.release(p) {
		next.notify()
	}
}

func (b *Budget) release(p *Permit) (granted []*Permit) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := p.queue
	switch {
	case q == nil:
		return nil
	case p.place != nil:
		q.waiting.Remove(p.place)
	default:
		q.used -= p.weight
		b.used -= p.weight
	}
	p.queue = nil
	p.granted.Store(false)
	if q.used == 0 && q.waiting.Len() == 0 {
		delete(b.queues, q.Class)
	}
	for next := b.next(); next != nil; next = b.next() {
		next.queue.waiting.Remove(next.place)
		next.queue.moved = time.Now()
		next.place = nil
		b.grant(next)
		granted = append(granted, next)
	}
	return granted
}

func (b *Budget) newPermit(c Class, weight int64) *Permit {
	q := b.queues[c]
	if q == nil {
		q = &queue{Class: c}
		b.queues[c] = q
	}
	return &Permit{budget: b, queue: q, weight: weight}
}

func (b *Budget) fits(p *Permit) bool {
	isGuaranteed := p.queue.used <= b.guaranteed && b.used < b.ceiling
	return b.used+p.weight <= b.limit || isGuaranteed || p.queue.used == 0
}

func (b *Budget) grant(p *Permit) {
	p.queue.used += p.weight
	b.used += p.weight
	p.granted.Store(true)
}

// next returns the waiting permit to grant, or nil.
func (b *Budget) next() (best *Permit) {
	for _, q := range b.queues {
		first := q.first()
		if first != nil && b.fits(first) && (best == nil || q.precedes(best.queue)) {
			best = first
		}
	}
	return best
}

func (q *queue) first() *Permit {
	if q.waiting.Len() == 0 {
		return nil
	}
	return q.waiting.Front().Value.(*Permit)
}

func (q *queue) precedes(other *queue) bool {
	if q.Urgent != other.Urgent {
		return q.Urgent
	}
	return q.used < other.used
}

// Backlog describes the waiting permits of a class.
type Backlog struct {
	Class
	Count int
	// ID identifies the oldest waiter.
	ID string
	// Unmoved is for how long none has been granted.
	Unmoved time.Duration
}

// Backlogs returns the classes that have waiting permits.
func (b *Budget) Backlogs() (all []Backlog) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range b.queues {
		if p := q.first(); p != nil {
			all = append(all, Backlog{Class: q.Class, Count: q.waiting.Len(), ID: p.id, Unmoved: time.Since(q.moved)})
		}
	}
	return all
}

// AllWaiting counts the waiting permits of all classes.
func (b *Budget) AllWaiting() (n int) {
	for _, backlog := range b.Backlogs() {
		n += backlog.Count
	}
	return n
}

// Waiting counts the waiting permits of a class.
func (b *Budget) Waiting(c Class) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if q := b.queues[c]; q != nil {
		return q.waiting.Len()
	}
	return 0
}

// Waited returns how long the work with an ID has been waiting, or false. It visits all waiting permits.
func (b *Budget) Waited(id string) (time.Duration, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range b.queues {
		for e := q.waiting.Front(); e != nil; e = e.Next() {
			if p := e.Value.(*Permit); p.id == id {
				return time.Since(p.since), true
			}
		}
	}
	return 0, false
}
