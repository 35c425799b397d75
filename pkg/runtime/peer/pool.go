package peer

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/runtime/peer/direct"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/replicas"
)

// idleAfter is how long an unused connection stays open, and idleCheck is how often that is checked.
const idleAfter, idleCheck = 5 * time.Minute, time.Minute

// pool keeps the connections to other sidecars.
type pool struct {
	dial func(Target) (*conn, error)

	mu     sync.RWMutex
	conns  map[Target]*conn
	closed bool
}

var errClientClosed = errors.New("the client is closed")

// conn is a connection that many calls share, and the direct connections beside it.
type conn struct {
	*grpc.ClientConn
	target   Target
	direct   *direct.Client
	replicas *replicas.Set
	calls    atomic.Int64 // running now
	used     atomic.Int64 // end of the last call, in Unix seconds
	dropped  atomic.Bool  // it left the pool: the last call closes it
	broken   atomic.Bool  // the connection has broken since the last call began
}

func (c *conn) release() {
	c.used.Store(time.Now().Unix())
	if c.calls.Add(-1) == 0 && c.dropped.Load() {
		c.close()
	}
}

func (c *conn) close() {
	_ = c.Close() // fails only if it is closed already
	c.direct.Close()
}

// get returns the connection to t, or a new one. It stays open until release.
func (p *pool) get(t Target) (*conn, error) {
	p.mu.RLock()
	c, ok := p.conns[t]
	if ok {
		c.calls.Add(1)
	}
	p.mu.RUnlock()
	if !ok {
		return p.add(t)
	}
	if c.broken.Load() { // the caller has found the address again
		c.broken.Store(false)
	}
	return c, nil
}

func (p *pool) add(t Target) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClientClosed
	}
	c, ok := p.conns[t]
	if !ok {
		var err error
		if c, err = p.dial(t); err != nil {
			return nil, err
		}
		if p.conns == nil {
			p.conns = make(map[Target]*conn)
		}
		c.target = t
		p.conns[t] = c
		go p.watch(c)
	}
	c.calls.Add(1)
	return c, nil
}

// drop removes the connection to t from the pool. Running calls continue.
func (p *pool) drop(t Target) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, ok := p.conns[t]
	if !ok {
		return
	}
	delete(p.conns, t)
	c.dropped.Store(true)
	if c.calls.Load() == 0 {
		c.close()
	}
}

// closeIfIdle closes a connection that was not used for idleAfter.
func (p *pool) closeIfIdle(c *conn, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	isIdle := c.calls.Load() == 0 && now.Unix()-c.used.Load() >= int64(idleAfter/time.Second)
	if isIdle && p.conns[c.target] == c {
		c.close()
		delete(p.conns, c.target)
	}
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for t, c := range p.conns {
		c.close()
		delete(p.conns, t)
	}
}
