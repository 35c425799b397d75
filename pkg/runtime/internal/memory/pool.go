package memory

import (
	"sync"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/memory/budget"
)

// LargeBody is the size in bytes from which a request or a response waits for its share. A smaller one takes about as
// much memory as its wait would.
const LargeBody = 64 << 10

// Pool has the shares of the API: Requests, Responses and Calls. They bind only while the memory is really in use, so
// that a sidecar with free memory behaves like one without a limit. A Pool is safe for concurrent use, and a nil *Pool
// has room for everything.
type Pool struct {
	// Measure is the package's function of that name. A test may replace it before it uses the pool.
	Measure func() Usage

	limit   int64
	budgets map[Share]*budget.Budget

	mu       sync.Mutex
	total    int64
	byTarget map[string]int64
}

// NewPool returns the pool of a sidecar that may use limit bytes. 0 means that it has no limit.
func NewPool(limit int64) *Pool {
	return &Pool{Measure: Measure, limit: limit, byTarget: make(map[string]int64), budgets: map[Share]*budget.Budget{
		Requests:  budget.New(Requests.Of(limit), 0),
		Responses: budget.New(Responses.Of(limit), 0),
	}}
}

// Limit returns the sidecar's memory limit in bytes, or 0.
func (p *Pool) Limit() int64 {
	if p == nil {
		return 0
	}
	return p.limit
}

// Count adds bytes that are already in memory and wait for a target to the share Calls, or removes them if they are
// negative. It reports false if they should be refused: memory is scarce, and the target has more than an equal part of
// the full share. So a target that hangs leaves room for the others.
func (p *Pool) Count(target string, bytes int64) (fits bool) {
	if p == nil {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total += bytes
	own := p.byTarget[target] + bytes
	if own == 0 {
		delete(p.byTarget, target)
		return true
	}
	p.byTarget[target] = own
	share := Calls.Of(p.limit)
	return bytes < 0 || p.total <= share || own <= share/int64(len(p.byTarget)) || !p.Measure().Scarce(p.limit)
}
