package simulation

import (
	"context"
	"iter"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
)

// ackWait is how long a consumer has for a message before the broker delivers it again.
const ackWait = 30 * time.Second

// brokerServer is the model of a durable broker, with a queue for each topic and consumer group.
type brokerServer struct {
	mu     sync.Mutex
	queues map[string]map[string][]*queued // by topic, and then by group
	// published has all messages by topic, also those that a restore has taken from the queues.
	published map[string][]*message
	changed   chan struct{} // closed and replaced when a message may have become available
	// losesAck, if set, says whether the first acknowledgement of a message is lost.
	losesAck func() bool
	// renewsLeases leaves a message with its consumer beyond ackWait, as the drivers for Redis and JetStream do.
	renewsLeases bool
}

type message struct {
	contrib.NewMessage
	id string
	at time.Time
}

// queued is a message that a group has not acknowledged.
type queued struct {
	*message
	failures  int
	ackLost   bool
	available time.Time
	holder    *subscription
}

type subscription struct{ topic, group string }

func newBroker() *brokerServer {
	return &brokerServer{queues: map[string]map[string][]*queued{}, published: map[string][]*message{}, changed: make(chan struct{})}
}

// change runs f with the lock, and wakes the consumers.
func (b *brokerServer) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	close(b.changed)
	b.changed = make(chan struct{})
}

// declare creates the queue of a group, unless it exists.
func (b *brokerServer) declare(topic, group string) {
	b.change(func() {
		if b.queues[topic] == nil {
			b.queues[topic] = map[string][]*queued{}
		}
		if _, exists := b.queues[topic][group]; !exists {
			b.queues[topic][group] = nil
		}
	})
}

func (b *brokerServer) publish(m contrib.NewMessage) {
	b.change(func() {
		stored := &message{NewMessage: m, id: strconv.Itoa(len(b.published[m.Topic])), at: time.Now()}
		b.published[m.Topic] = append(b.published[m.Topic], stored)
		for group, queue := range b.queues[m.Topic] {
			b.queues[m.Topic][group] = append(queue, &queued{message: stored})
		}
	})
}

func (b *brokerServer) messages(topic string) []*message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.published[topic])
}

// backlog counts the messages that a group has not acknowledged.
func (b *brokerServer) backlog(group string) (count int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, groups := range b.queues {
		count += len(groups[group])
	}
	return count
}

// backup returns a function that gives the queues their present messages back.
func (b *brokerServer) backup() (restore func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	saved := map[subscription][]*queued{}
	for topic, groups := range b.queues {
		for group, queue := range groups {
			var copied []*queued
			for _, q := range queue {
				copied = append(copied, &queued{message: q.message})
			}
			saved[subscription{topic, group}] = copied
		}
	}
	return func() {
		b.change(func() {
			for s, queue := range saved {
				b.queues[s.topic][s.group] = queue
			}
		})
	}
}

// await returns true when a message is available, and false when the context ends.
func (b *brokerServer) await(ctx context.Context, s *subscription) bool {
	for ctx.Err() == nil {
		b.mu.Lock()
		wait, changed := 24*time.Hour, b.changed
		for _, q := range b.queues[s.topic][s.group] {
			wait = min(wait, time.Until(q.available))
		}
		b.mu.Unlock()
		if wait <= 0 {
			return true
		}
		select {
		case <-changed:
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return false
}

// take returns the oldest available message and its number of failures, or nil.
func (b *brokerServer) take(s *subscription) (*queued, int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range b.queues[s.topic][s.group] {
		if time.Until(q.available) <= 0 {
			q.available, q.holder = time.Now().Add(ackWait), s
			if b.renewsLeases {
				q.available = time.Now().AddDate(1, 0, 0)
			}
			return q, q.failures
		}
	}
	return nil, 0
}

// brokerDriver is the driver of one sidecar. The block pulls its events, so it needs no Subscribe.
type brokerDriver struct {
	contrib.PubSub
	broker *brokerServer
	link   statetest.Link
	group  string
}

func (*brokerDriver) Features() []contrib.Feature { return nil }

func (*brokerDriver) GetComponentMetadata() metadata.MetadataMap { return nil }

func (*brokerDriver) Close() error { return nil }

func (*brokerDriver) Behaviour() broker.Behaviour {
	return broker.Behaviour{Redelivery: broker.Counted, Durable: true, KeepsOrder: true, Parallel: 10}
}

// write changes the broker through the link.
func (d *brokerDriver) write(ctx context.Context, change func()) error {
	return d.link(ctx, true, func() error {
		change()
		return nil
	})
}

func (d *brokerDriver) Publish(ctx context.Context, r *contrib.PublishRequest) error {
	m := contrib.NewMessage{Topic: r.Topic, Data: slices.Clone(r.Data), Metadata: r.Metadata, ContentType: r.ContentType}
	return d.write(ctx, func() { d.broker.publish(m) })
}

func (d *brokerDriver) Receive(ctx context.Context, r contrib.SubscribeRequest, _ bool) (iter.Seq2[*broker.Delivery, error], func(), error) {
	b, s := d.broker, &subscription{r.Topic, d.group}
	if err := d.link(ctx, false, func() error { b.declare(s.topic, s.group); return nil }); err != nil {
		return nil, nil, err
	}
	settle := func(change func()) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		return d.write(ctx, func() { b.change(change) })
	}
	events := func(yield func(*broker.Delivery, error) bool) {
		for b.await(ctx, s) {
			var q *queued
			var failures int
			if err := d.link(ctx, false, func() error { q, failures = b.take(s); return nil }); err != nil {
				yield(nil, err)
				return
			}
			if q != nil && !yield(d.delivery(s, q, failures, settle), nil) {
				return
			}
		}
	}
	handBack := func() {
		for _, q := range b.queues[s.topic][s.group] {
			if q.holder == s {
				q.available, q.holder = time.Time{}, nil
			}
		}
	}
	return events, func() { _ = settle(handBack) }, nil
}

func (d *brokerDriver) delivery(s *subscription, q *queued, failures int, settle func(func()) error) *broker.Delivery {
	return &broker.Delivery{
		NewMessage: new(q.NewMessage), ID: q.id, Failures: failures,
		Acknowledge: func() error {
			return settle(func() {
				if !q.ackLost && d.broker.losesAck != nil && d.broker.losesAck() {
					q.ackLost = true
					return
				}
				groups := d.broker.queues[s.topic]
				groups[s.group] = slices.DeleteFunc(groups[s.group], func(other *queued) bool { return other == q })
			})
		},
		Postpone: func(pause time.Duration) error {
			return settle(func() { q.failures, q.available, q.holder = failures+1, time.Now().Add(pause), nil })
		},
	}
}
