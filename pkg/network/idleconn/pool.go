package idleconn

import (
	"sync"
	"time"
)

const (
	// Timeout is how long the last unused connection stays open at most.
	Timeout = 90 * time.Second
	// surplusTimeout is the same for the others, which only a higher load needed.
	surplusTimeout = 5 * time.Second
	// checkEvery is how often a pool looks for connections to close.
	checkEvery = 5 * time.Second
	// maxIdle is the largest number of connections in a pool.
	maxIdle = 1 << 10
)

// Conn is a connection in a Pool. Embed a Checker for Quiet.
type Conn interface {
	Quiet() bool
	Close() error
}

// Pool keeps the unused connections of a client to one address. The zero value is empty. It is safe
// for concurrent use.
type Pool[C Conn] struct {
	// Trust is how long after a call a connection is used again without a check. Set it only if the other
	// side tells before it closes a connection.
	Trust time.Duration

	mu    sync.Mutex
	idle  []entry[C]  // the last one was used last
	check *time.Timer // nil while the pool is empty
}

type entry[C Conn] struct {
	conn  C
	since time.Time // when it was used
	keep  time.Duration
}

// Get removes the connection that was used last from the pool. It returns false if there is none. It
// closes those that have expired or that the other side has closed.
func (p *Pool[C]) Get() (conn C, ok bool) {
	for {
		last, ok := p.pop()
		if !ok || time.Since(last.since) < p.Trust || last.usable(Timeout) {
			return last.conn, ok
		}
		_ = last.conn.Close()
	}
}

func (e *entry[C]) usable(within time.Duration) bool {
	return time.Since(e.since) < min(e.keep, within) && e.conn.Quiet()
}

func (p *Pool[C]) pop() (last entry[C], ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.idle)
	if n == 0 {
		return last, false
	}
	last, p.idle[n-1] = p.idle[n-1], last
	p.idle = p.idle[:n-1]
	return last, true
}

// Put adds a connection that can be used again within the time, but at most Timeout.
func (p *Pool[C]) Put(conn C, within time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == maxIdle {
		_ = conn.Close()
		return
	}
	p.idle = append(p.idle, entry[C]{conn, time.Now(), within})
	if p.check == nil {
		p.check = time.AfterFunc(checkEvery, p.prune)
	}
}

// prune closes the connections that are not needed or cannot be used any more. It is called again while
// there are others.
func (p *Pool[C]) prune() { p.closeAfter(surplusTimeout, Timeout) }

// Close closes all connections in the pool. The pool can be used again.
func (p *Pool[C]) Close() { p.closeAfter(0, 0) }

// closeAfter closes the connections that were not used within the time. For the last one, another time counts.
func (p *Pool[C]) closeAfter(surplus, last time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := p.idle[:0]
	for i, e := range p.idle {
		within := surplus
		if i == len(p.idle)-1 {
			within = last
		}
		if e.usable(within) {
			kept = append(kept, e)
		} else {
			_ = e.conn.Close()
		}
	}
	clear(p.idle[len(kept):])
	p.idle = kept
	switch {
	case p.check == nil:
	case len(p.idle) > 0:
		p.check.Reset(checkEvery)
	default:
		p.check.Stop()
		p.check = nil
	}
}
