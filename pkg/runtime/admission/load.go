// Package admission keeps a burst from lowering the amount of work that a sidecar gets done. Each component has a
// Queue, which lets only as many calls reach the driver as it can carry, while the others wait.
// Each source of stored work, such as a subscription, has a Window, which sends the app only as much
// work as those queues carry.
package admission

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

// Load joins the queues and the windows of one sidecar. It is safe for concurrent use. A nil *Load has no memory limit,
// its queues report nothing, and its windows never wait.
type Load struct {
	memory *memory.Pool
	log    *slog.Logger

	// lastHarm is when a request was last refused, or has run out of time in a queue. lastOverload leaves out the timeouts
	// behind a silent server, and callers that leave within a timeout. Each may be nil.
	lastHarm, lastOverload atomic.Pointer[time.Time]

	mu     sync.RWMutex
	queues map[string]*Queue // by the name of the component
}

// NewLoad returns the Load of a sidecar that may use memoryLimit bytes. 0 means that it has no limit.
func NewLoad(memoryLimit int64, log *slog.Logger) *Load {
	return &Load{memory: memory.NewPool(memoryLimit), log: log, queues: make(map[string]*Queue)}
}

// Memory returns the pool of the API's requests and responses, which is nil for a nil Load.
func (l *Load) Memory() *memory.Pool {
	if l == nil {
		return nil
	}
	return l.memory
}

// Share returns how many bytes one kind of work may keep in memory.
func (l *Load) Share(s memory.Share) int64 { return s.Of(l.Memory().Limit()) }

// Queue returns the queue of a component. A component keeps its queue when it is opened again, because the old and the
// new driver usually call the same server.
func (l *Load) Queue(component string) *Queue {
	q := &Queue{load: l, component: component, target: "the component " + component}
	if l == nil {
		return q
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queues[component] = cmp.Or(l.queues[component], q)
	return l.queues[component]
}

// KindOf returns the kind for Receive of a request whose first argument is name. Each component has its own.
func (l *Load) KindOf(operation, name string) string {
	if l != nil {
		l.mu.RLock()
		defer l.mu.RUnlock()
		if q := l.queues[name]; q != nil {
			operation += " of " + q.target
		}
	}
	return "the operation " + operation
}

// eachQueue calls f for each queue, with the queue's lock held.
func (l *Load) eachQueue(f func(*Queue)) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, q := range l.queues {
		q.mu.Lock()
		f(q)
		q.mu.Unlock()
	}
}

// pressure describes the API's requests at the components with a timeout. Other requests cannot run out of time.
type pressure struct {
	requests                  int
	lastRequest, lastLongWait time.Time
	// inQueue is the longest current wait, and inServer the duration of a server's quickest recent call, if that nears its timeout.
	inQueue, inServer time.Duration
}

func (l *Load) pressure(now time.Time) (p pressure) {
	l.eachQueue(func(q *Queue) {
		p.lastRequest = later(p.lastRequest, q.lastRequest)
		p.lastLongWait = later(p.lastLongWait, q.lastLongWait)
		p.requests += q.timedRequests
		if oldest := q.oldestRequest(); oldest != nil && q.timedRequests > 0 {
			p.inQueue = max(p.inQueue, now.Sub(oldest.Value.(*waiter).arrived))
		}
		if quickest := slices.Min(q.durations[:]); quickest > q.timeout/4 && q.timedRequests > 0 {
			p.inServer = max(p.inServer, quickest)
		}
	})
	return p
}

func (l *Load) noteHarm(byOverload bool) {
	if l == nil {
		return
	}
	l.lastHarm.Store(new(time.Now()))
	if byOverload {
		l.lastOverload.Store(new(time.Now()))
	}
}

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
