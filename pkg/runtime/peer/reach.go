package peer

import (
	"context"
	"errors"

	"google.golang.org/grpc/connectivity"
)

// Reach returns nil if another sidecar accepts a new connection and completes its handshake. It makes no call, so it
// works with every version and has no effect there.
func (c *Client) Reach(ctx context.Context, t Target) error {
	conn, err := c.pool.dial(t)
	if err != nil {
		return err
	}
	defer conn.close()
	for {
		state := conn.GetState()
		switch state {
		case connectivity.Ready:
			return nil
		case connectivity.TransientFailure:
			return errors.New("the connection has failed")
		case connectivity.Idle:
			conn.Connect()
		}
		if !conn.WaitForStateChange(ctx, state) {
			return ctx.Err()
		}
	}
}
