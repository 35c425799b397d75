package delivery

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
)

// broadcast does for a subscription of every replica what a consumer group does for others: it remembers the position and
// the unfinished events. It outlives its consumers, so that neither a lost connection nor an unhealthy app misses an event.
type broadcast struct {
	broker       *broker.Broker
	subscription *subscription.Subscription
	// purged makes the next call of receive begin at the newest event.
	purged atomic.Bool
	// turn has a value while a consumer reads. The consumer from before a pause may still wait for the app.
	turn chan struct{}

	mu sync.Mutex
	// tail is replaced only by the consumer that has the turn.
	tail broker.Tail
	// unfinished has the events that come before those of the tail, in order.
	unfinished []*broker.Delivery
	// returned has the events that the current consumer has left unsettled, by the number of their arrival.
	returned map[uint64]*broker.Delivery
}

// receive returns the unfinished events, and then the new ones. It has the contract of broker.Receiver.Receive.
func (b *broadcast) receive(ctx context.Context) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	select {
	case b.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	if b.purged.Swap(false) {
		b.startOver()
	}
	fresh, endTail, err := b.tail.Receive(ctx)
	if err != nil {
		<-b.turn
		return nil, nil, err
	}
	events = func(yield func(*broker.Delivery, error) bool) {
		for d := b.takeUnfinished(); d != nil; d = b.takeUnfinished() {
			if !yield(d, nil) {
				return
			}
		}
		fresh(func(d *broker.Delivery, err error) bool {
			if err == nil && d.Handler() == nil {
				*d = broker.Delivery{NewMessage: d.NewMessage, ID: d.ID, Acknowledge: func() error { return nil }}
			}
			return yield(d, err)
		})
	}
	return events, func() {
		endTail()
		b.requeue()
		<-b.turn
	}, nil
}

// startOver forgets the position and the unfinished events.
func (b *broadcast) startOver() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tail = b.broker.Broadcast(subscribeRequest(b.broker, b.subscription))
	b.unfinished = nil
}

// takeUnfinished removes the oldest unfinished event, or returns nil.
func (b *broadcast) takeUnfinished() *broker.Delivery {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.unfinished) == 0 {
		return nil
	}
	first := b.unfinished[0]
	b.unfinished = slices.Delete(b.unfinished, 0, 1)
	return first
}

// takeBack keeps an unsettled event for the next call of receive, unless its driver does. A nil broadcast keeps nothing.
func (b *broadcast) takeBack(number uint64, d *broker.Delivery) {
	if b == nil || d.Handler() != nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.returned[number] = d
}

// requeue puts the returned events before those that the consumer has not taken.
func (b *broadcast) requeue() {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []*broker.Delivery
	for _, number := range slices.Sorted(maps.Keys(b.returned)) {
		all = append(all, b.returned[number])
	}
	clear(b.returned)
	b.unfinished = slices.Concat(all, b.unfinished)
}

// Unsettled returns how many events the consumer has yet to get, as far as the driver can tell.
func (b *broadcast) Unsettled(ctx context.Context, topic string) (count int, err error) {
	b.mu.Lock()
	tail := b.tail
	b.mu.Unlock()
	if u, ok := tail.(broker.Unsettler); ok {
		count, err = u.Unsettled(ctx, topic)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return count + len(b.unfinished), err
}

// broadcastKey identifies a subscription across reloads and pauses.
type broadcastKey struct {
	broker.TopicName
	// stream is set for a streaming subscription, of which a topic can have several.
	stream *subscription.Subscription
}

// broadcasts has the state of each broadcast subscription. It is safe for concurrent use.
type broadcasts struct {
	mu  sync.Mutex
	all map[broadcastKey]*broadcast
}

// of returns the state with which a consumer continues. It returns nil if the subscription is no broadcast, if the broker
// cannot serve it, or if ctx has ended, after which the subscription may already be forgotten.
func (bs *broadcasts) of(ctx context.Context, c *Consumer) *broadcast {
	s := c.current.Load()
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if !s.Broadcast || cmp.Or(ctx.Err(), c.broker.CheckBroadcast()) != nil {
		return nil
	}
	key := broadcastKey{TopicName: s.TopicName()}
	if s.Type == subscription.Streaming {
		key.stream = s
	}
	if old := bs.all[key]; old != nil {
		if old.broker == c.broker && !old.subscription.NeedsRestart(s) {
			return old
		}
		c.report.Log.Warn("this replica may have missed events: its broadcast subscription begins again at the newest event, "+
			"because the subscription or its component has changed", "component", c.broker.Name, "topic", c.topic)
	}
	bs.all[key] = &broadcast{
		broker: c.broker, subscription: s, tail: c.broker.Broadcast(subscribeRequest(c.broker, s)),
		turn: make(chan struct{}, 1), returned: make(map[uint64]*broker.Delivery),
	}
	return bs.all[key]
}

func (bs *broadcasts) forget(ended func(broadcastKey) bool) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	maps.DeleteFunc(bs.all, func(key broadcastKey, _ *broadcast) bool { return ended(key) })
}

// EndStream frees what the manager remembers of a streaming subscription, whose consumers have all ended.
func (m *Manager) EndStream(s *subscription.Subscription) {
	m.broadcasts.forget(func(key broadcastKey) bool { return key.stream == s })
}
