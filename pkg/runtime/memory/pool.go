package memory

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// LargeBody is the size in bytes from which a request or a response waits for its share. A smaller one takes about as
// much memory as its wait would.
const LargeBody = 64 << 10

const (
	// While the process uses less than amplePercent of its limit, a body needs no room in its share.
	amplePercent = 45
	// Each kind of request is sure of 1/guaranteedParts of a share, so a component that hangs does not serialize the others.
	// That ends when all together have overdraft times the share.
	guaranteedParts, overdraft = 4, 2
	// Up to roomPercent of its limit, a process has room for work that would otherwise wait for work that hangs.
	roomPercent = 80
	// recheckEvery is how often a waiting body looks whether memory has become ample.
	recheckEvery = 250 * time.Millisecond
)

// Pool has the shares of the API: Requests, Responses and Calls. They bind only while the memory is really in use, so
// that a sidecar with free memory behaves like one without a limit. A Pool is safe for concurrent use, and a nil *Pool
// has room for everything.
type Pool struct {
	// Measure is the package's function of that name. A test may replace it before it uses the pool.
	Measure func() Usage

	limit   int64
	budgets map[Share]*budget.Budget
	// collected is the second of the last forced collection.
	collected atomic.Int64

	mu    sync.Mutex
	total int64
	// expected are the bytes that requests will soon allocate outside their shares.
	expected int64
	byTarget map[string]int64
	stats    SaturationStats
	// lastKind is the kind of the request that has last begun to wait.
	lastKind string
}

// NewPool returns the pool of a sidecar that may use limit bytes. 0 means that it has no limit.
func NewPool(limit int64) *Pool {
	p := &Pool{Measure: Measure, limit: limit, byTarget: make(map[string]int64), budgets: make(map[Share]*budget.Budget)}
	for _, share := range []Share{Requests, Responses} {
		bytes := share.Of(limit)
		p.budgets[share] = budget.New(bytes, bytes/guaranteedParts).WithCeiling(overdraft * bytes)
	}
	return p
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

// HasRoom reports whether the process is far enough from its limit for so many more bytes of a share, whether or not that
// share is full. It is false for a nil Pool.
func (p *Pool) HasRoom(share Share, bytes int64) bool {
	return p != nil && p.Measure().Allocated+bytes*shares[share].copies <= p.limit/100*roomPercent
}

// expect announces bytes that no measurement shows yet, if memory is ample even with them. Negative bytes reverse that.
func (p *Pool) expect(bytes int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if bytes > 0 && p.Measure().Allocated+p.expected+bytes > p.limit/100*amplePercent {
		return false
	}
	p.expected += bytes
	return true
}

// await waits until a body fits. It returns either a permit of the share or the bytes that it has passed to expect. It
// returns neither if ctx ends, or if memory is scarce after the patience.
func (p *Pool) await(ctx context.Context, share Share, class budget.Class, bytes int64, patience time.Duration) (*budget.Permit, int64) {
	withCopies := min(bytes, p.limit+1) * shares[share].copies
	if p.expect(withCopies) {
		return nil, withCopies
	}
	granted := make(chan struct{})
	permit := p.budgets[share].Request(class, "", bytes, func() { close(granted) })
	if !permit.Granted() && ctx.Err() == nil {
		endWait := p.beginWait(class.Name)
		defer endWait()
	}
	for began := time.Now(); !permit.Granted(); {
		if ctx.Err() != nil || time.Since(began) >= patience && p.Measure().Scarce(p.limit) {
			permit.Release()
			return nil, 0
		}
		select {
		case <-granted:
		case <-ctx.Done():
		case <-time.After(recheckEvery):
			p.CollectGarbage()
			if p.expect(withCopies) {
				permit.Release()
				return nil, withCopies
			}
		}
	}
	return permit, 0
}

// CollectGarbage keeps work from waiting for garbage, which a process that only waits would not collect for minutes. It
// collects at most once a second. p must not be nil.
func (p *Pool) CollectGarbage() {
	now, last := time.Now().Unix(), p.collected.Load()
	if p.limit > 0 && now != last && p.collected.CompareAndSwap(last, now) {
		runtime.GC()
	}
}
