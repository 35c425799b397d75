package rabbitmq

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/dapr/kit/logger"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
)

// Since RabbitMQ 4, a quorum queue drops a message that has come back 20 times. It also counts the messages that a
// sidecar had only prefetched when it ended. Raising the limit takes an argument that an existing queue refuses. So
// a message that gets close to it is replaced with a copy, for which the server counts anew.
const (
	deliveryCountHeader = "x-delivery-count"
	// renewAfter is the delivery count at which a message is replaced with a copy. It is below the server's limit of
	// 20, so that a few attempts can fail.
	renewAfter = 15
)

// renewer replaces the messages that the server would soon drop.
type renewer struct {
	mover *mover
	log   logger.Logger
	limit rate.Sometimes
}

func newRenewer(m *mover, log logger.Logger) *renewer {
	return &renewer{mover: m, log: log, limit: rate.Sometimes{Interval: time.Minute}}
}

// filter returns the other messages of a consumer, in their order. It looks at each as soon as it arrives, also while
// the app is busy with an earlier one. Its goroutine closes the result when ctx or the consumer ends, and calls lost in the second case.
func (r *renewer) filter(ctx context.Context, running *sync.WaitGroup, queue string, prefetch int, messages <-chan amqp.Delivery, lost func()) <-chan *amqp.Delivery {
	others := make(chan *amqp.Delivery, cmp.Or(prefetch, maxPrefetch))
	running.Go(func() {
		defer close(others)
		forEach(ctx, messages, func(m amqp.Delivery) {
			if r.renew(ctx, queue, &incoming{Delivery: m}) {
				eventmemory.Of(ctx).Discard(len(m.Body))
				return
			}
			select {
			case others <- &m:
			case <-ctx.Done():
			}
		})
		if ctx.Err() == nil {
			lost()
		}
	})
	return others
}

// renew reports whether it has replaced the message.
func (r *renewer) renew(ctx context.Context, queue string, m *incoming) bool {
	count, _ := m.Headers[deliveryCountHeader].(int64)
	if count < renewAfter || !m.Redelivered {
		return false
	}
	message := m.clone()
	retries := maps.Clone(m.Headers)
	maps.DeleteFunc(retries, func(name string, _ any) bool { return !strings.HasPrefix(name, retryPrefix) })
	maps.Copy(message.Headers, retries)
	if err := r.mover.store(ctx, queue, message); err != nil {
		r.log.Warnf("an event has returned to the queue %s %d times, and RabbitMQ may soon drop it, because the sidecar cannot store a copy: %v", queue, count, err)
		return false
	}
	_ = m.Ack(false) // without a connection, the queue has both
	r.limit.Do(func() {
		r.log.Warnf("events that have returned %d times move to the end of the queue %s, so that RabbitMQ does not drop them; later events overtake them", count, queue)
	})
	return true
}
