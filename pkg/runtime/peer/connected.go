package peer

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/connectivity"
)

// Connected returns the sidecars of an app whose connection has lived since their last call, sorted by address. A connection
// that was opened again does not count, because another process may have taken the address.
func (c *Client) Connected(appID, namespace string) (all []Target) {
	c.pool.mu.RLock()
	defer c.pool.mu.RUnlock()
	for t, conn := range c.pool.conns {
		isOfApp := t.AppID == appID && t.Namespace == namespace
		if isOfApp && conn.GetState() == connectivity.Ready && !conn.broken.Load() {
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b Target) int { return cmp.Compare(a.Address, b.Address) })
	return all
}

// watch notes each break of a connection, and closes it when it is idle. It returns when the connection is closed. gRPC's own idle
// timeout would not see the calls on the direct connections.
func (p *pool) watch(c *conn) {
	for state := c.GetState(); state != connectivity.Shutdown; state = c.GetState() {
		ctx, cancel := context.WithTimeout(context.Background(), idleCheck)
		hasChanged := c.WaitForStateChange(ctx, state)
		cancel()
		switch {
		case !hasChanged:
			p.closeIfIdle(c, time.Now())
		case state == connectivity.Ready:
			c.broken.Store(true)
		}
	}
}
