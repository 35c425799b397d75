package pull

import (
	"context"
	"errors"
	"iter"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file implements the handler-based Subscribe of components-contrib on top of a pull-based driver
// (broker.Receiver). The sidecar pulls events directly, so only other users of such a driver call Subscribe.

// Subscribe subscribes to a topic and returns. In the background, it passes the events to the handler one at a time,
// and resubscribes after an error. Delivery stops when ctx ends, or when the receiver fails with the error given as
// closed, which means that the driver was closed.
func Subscribe(ctx context.Context, r broker.Receiver, req contrib.SubscribeRequest, handler contrib.Handler, log logger.Logger, closed error) error {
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

func handle(ctx context.Context, events iter.Seq2[*broker.Delivery, error], handler contrib.Handler) error {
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
