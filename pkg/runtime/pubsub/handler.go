package pubsub

import (
	"context"
	"errors"
	"iter"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// handlerCall is a call of the handler of a subscription.
type handlerCall struct {
	ctx    context.Context //nolint:containedctx // the driver ends it when it wants the event back
	result chan error
}

// delivery returns the message as a Delivery whose acknowledgment or postponement lets the handler return.
func (h *handlerCall) delivery(m *contrib.NewMessage, acknowledged *component.Events) *Delivery {
	return &Delivery{
		NewMessage: m,
		handler:    h,
		Acknowledge: func() error {
			return acknowledged.Process(func() error {
				h.answer(nil)
				return nil
			})
		},
		Postpone: func(time.Duration) error {
			h.answer(ErrPostponed)
			return nil
		},
	}
}

// answer lets the handler return. Only the first answer counts.
func (h *handlerCall) answer(err error) {
	select {
	case h.result <- err:
	default:
	}
}

// answerIfCanceled lets the handler return if the driver has taken the event back.
func (h *handlerCall) answerIfCanceled() {
	if err := h.ctx.Err(); err != nil {
		h.answer(err)
	}
}

// ErrPostponed is what the handler of Pull returns for an event that the driver must deliver again.
var ErrPostponed = errors.New("the event has failed")

// Pull implements Receiver.Receive with a function such as contrib.PubSub.Subscribe. Each call of the
// handler lasts until its event is settled. The context of subscribe ends only with end, because many
// drivers cannot acknowledge an event after that.
func Pull(ctx context.Context, subscribe func(context.Context, contrib.Handler) error) (events iter.Seq2[*Delivery, error], end func(), err error) {
	subscribed, unsubscribe := context.WithCancel(context.WithoutCancel(ctx))
	deliveries := make(chan *Delivery)
	var acknowledged component.Events
	stopWatching := context.AfterFunc(ctx, unsubscribe)
	err = subscribe(subscribed, func(driver context.Context, m *contrib.NewMessage) error {
		call := &handlerCall{ctx: driver, result: make(chan error, 1)}
		select {
		case deliveries <- call.delivery(m, &acknowledged):
		case <-driver.Done():
			return driver.Err()
		case <-subscribed.Done():
			return subscribed.Err()
		}
		select {
		case err := <-call.result:
			return err
		case <-subscribed.Done():
			call.answer(subscribed.Err()) // an earlier answer wins
			return <-call.result
		}
	})
	stopWatching()
	if err != nil {
		unsubscribe()
		return nil, nil, err
	}
	end = func() {
		acknowledged.End()
		unsubscribe()
	}
	return Channel(ctx, deliveries, nil), end, nil
}

// Channel returns the events of a channel for Receiver.Receive. They end with the context, or with the first
// error from failed, which may be nil.
func Channel(ctx context.Context, deliveries <-chan *Delivery, failed <-chan error) iter.Seq2[*Delivery, error] {
	return func(yield func(*Delivery, error) bool) {
		for ctx.Err() == nil {
			select {
			case d := <-deliveries:
				if !yield(d, nil) {
					return
				}
			case err := <-failed:
				yield(nil, err)
				return
			case <-ctx.Done():
			}
		}
	}
}
