package jetstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// reconnectPatience is how long a publication without a deadline waits for the connection.
	reconnectPatience = 5 * time.Second
	connectionPoll    = 20 * time.Millisecond
)

// awaitConnection returns nil once there is a connection. Without one, the client would buffer an event, and send it
// long after its publication has failed. That buffer stays on, because it also keeps acknowledgments.
func (d *driver) awaitConnection(ctx context.Context) error {
	if d.conn.IsConnected() {
		return nil
	}
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, reconnectPatience)
		defer cancel()
	}
	for d.conn.IsReconnecting() {
		if !backoff.Sleep(ctx, connectionPoll) {
			return fmt.Errorf("%w: %w", errDisconnected, ctx.Err())
		}
	}
	return nil // the client refuses an event for a closed connection
}

// sendError returns why the next event of a publication must not be passed to the client, or nil.
func (d *driver) sendError(ctx context.Context) error {
	if d.conn.IsReconnecting() {
		return errDisconnected
	}
	return context.Cause(ctx)
}

// unconfirmed explains the error of an event that the client has taken, if no response has arrived for it.
func (d *driver) unconfirmed(err error) error {
	if d.isLocal && isFull(err) {
		return broker.ErrFull
	}
	if isTooLarge(err) {
		return errclass.Rejected.Mark(err)
	}
	if errors.Is(err, errDisconnected) || errors.Is(err, nats.ErrDisconnected) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w; the server may have stored the event", err)
	}
	return err
}
