// Package callback gives a pubsub.Receiver the method Subscribe of components-contrib, for callers other than the block.
package callback

import (
	"context"
	"errors"
	"iter"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

// Subscribe passes the events of a topic to the handler, one at a time. It returns when it has subscribed, and goes
// on until ctx ends, or until the receiver fails with the error closed.
func Subscribe(ctx context.Context, r pubsub.Receiver, req contrib.SubscribeRequest, handler contrib.Handler, log logger.Logger, closed error) error {
	events, end, err := r.Receive(ctx, req, false)
	if err != nil {
		return err
	}
	go func() {
		for {
			if err == nil {
				err = handle(ctx, events, handler)
				end()
			}
			if ctx.Err() != nil || errors.Is(err, closed) {
				return
			}
			log.Errorf("cannot receive events; trying again: %v", err)
			backoff.Sleep(ctx, time.Second)
			events, end, err = r.Receive(ctx, req, false)
		}
	}()
	return nil
}

func handle(ctx context.Context, events iter.Seq2[*pubsub.Delivery, error], handler contrib.Handler) error {
	for event, err := range events {
		if err != nil {
			return err
		}
		failure := handler(ctx, event.NewMessage)
		switch {
		case failure == nil:
			err = event.Acknowledge()
		case event.Reject != nil && ctx.Err() == nil:
			err = event.Reject()
		default:
			err = event.Postpone(time.Second)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
