// Package groupsync holds back the responses of a server until its changes are on the disk.
//
// A connection waits for the disk apart from its requests. So all clients, and all requests of a pipeline, share one sync.
package groupsync

import (
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxUnsent is how many bytes of responses wait for a client before Write blocks.
	maxUnsent = 1 << 20
	// lastResponseTimeout is how long a closed connection waits for a client that does not read.
	lastResponseTimeout = time.Second
)

// Group has the connections of one server.
type Group struct {
	sync    func() error
	log     *slog.Logger
	sending sync.WaitGroup

	// begun counts the calls of sync.
	begun atomic.Uint64
	// mu is held during such a call.
	mu sync.Mutex
	// succeeded is the number of the last call that has succeeded.
	succeeded uint64
}

// New returns a group that calls sync before it sends responses, one call at a time. sync must put all changes on the disk
// that the server has made so far, and should be quick if there are none.
func New(sync func() error, log *slog.Logger) *Group { return &Group{sync: sync, log: log} }

// Wrap returns a connection that sends what is written to it after a sync. If that fails, it closes the connection, so
// that the client cannot take its request for done. The caller must close the result.
func (g *Group) Wrap(client net.Conn) net.Conn {
	c := &conn{Conn: client}
	c.changed.L = &c.mu
	g.sending.Go(func() { c.send(g) })
	return c
}

// Wait returns when all connections are closed, and have sent their last responses.
func (g *Group) Wait() { g.sending.Wait() }

// await waits for a sync that begins after the call, and reports whether the changes so far are on the disk.
func (g *Group) await() bool {
	earlier := g.begun.Load()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.succeeded > earlier {
		return true
	}
	number := g.begun.Add(1)
	if err := g.sync(); err != nil {
		g.log.Error("cannot sync to the disk, so a client is disconnected", "error", err)
		return false
	}
	g.succeeded = number
	return true
}

type conn struct {
	net.Conn

	mu      sync.Mutex
	changed sync.Cond
	unsent  []byte
	closed  bool
}

func (c *conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.unsent) >= maxUnsent && !c.closed {
		c.changed.Wait()
	}
	if c.closed {
		return 0, net.ErrClosed
	}
	c.unsent = append(c.unsent, p...)
	c.changed.Broadcast()
	return len(p), nil
}

// Close closes the connection after its last responses, such as that to a QUIT.
func (c *conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil
	}
	c.closed = true
	c.changed.Broadcast()
	return c.SetWriteDeadline(time.Now().Add(lastResponseTimeout))
}

// send runs until the connection is closed.
func (c *conn) send(g *Group) {
	defer c.Conn.Close()
	defer c.Close()
	for responses := c.take(); len(responses) > 0; responses = c.take() {
		if !g.await() {
			return
		}
		if _, err := c.Conn.Write(responses); err != nil {
			return
		}
	}
}

// take waits for responses. It returns none after Close.
func (c *conn) take() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.unsent) == 0 && !c.closed {
		c.changed.Wait()
	}
	responses := c.unsent
	c.unsent = nil
	c.changed.Broadcast()
	return responses
}
