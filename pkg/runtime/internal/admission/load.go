// Package admission keeps a burst from lowering the amount of work that a sidecar gets done. Each component has a
// Queue, which lets only as many calls reach the driver as it can carry, and refuses the API's requests that cannot
// begin in time. Each source of stored work, such as a subscription, has a Window, which sends the app only as much
// work as those queues carry.
package admission

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/memory"
)

// Load joins the queues and the windows of one sidecar. It is safe for concurrent use. A nil *Load has no memory limit,
// its queues report nothing, and its windows never wait.
type Load struct {
	memoryLimit int64
	log         *slog.Logger

	// lastHarm is when overload has last refused a request, made one time out, or delayed one for long. It may be nil.
	lastHarm atomic.Pointer[time.Time]

	held held

	mu     sync.RWMutex
	queues map[string]*Queue // by the name of the component
}

// NewLoad returns the Load of a sidecar that may use memoryLimit bytes. 0 means that it has no limit.
func NewLoad(memoryLimit int64, log *slog.Logger) *Load {
	return &Load{memoryLimit: memoryLimit, log: log, queues: make(map[string]*Queue)}
}

// Budget returns how many bytes one kind of waiting work may keep in memory: the sidecar's memory limit divided by
// divisor, or fallback if the sidecar has no limit.
func (l *Load) Budget(divisor, fallback int64) int64 {
	if l == nil || l.memoryLimit == 0 {
		return fallback
	}
	return l.memoryLimit / divisor
}

// Share returns how many bytes one kind of work may keep in memory.
func (l *Load) Share(s memory.Share) int64 {
	if l == nil {
		return s.Of(0)
	}
	return s.Of(l.memoryLimit)
}

// Queue returns the queue of a component. A component keeps its queue when it is opened again, because the old and the
// new driver usually call the same server.
func (l *Load) Queue(component string) *Queue {
	if l == nil {
		return newQueue(nil, component)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queues[component] == nil {
		l.queues[component] = newQueue(l, component)
	}
	return l.queues[component]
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

// pressure returns the longest delay that a component currently adds to the API's requests, and when the last request
// has called a component.
func (l *Load) pressure(now time.Time) (delay time.Duration, lastRequest time.Time) {
	l.eachQueue(func(q *Queue) {
		delay = max(delay, q.delay(now))
		if q.lastRequest.After(lastRequest) {
			lastRequest = q.lastRequest
		}
	})
	return delay, lastRequest
}

func (l *Load) noteHarm() {
	if l != nil {
		l.lastHarm.Store(new(time.Now()))
	}
}
