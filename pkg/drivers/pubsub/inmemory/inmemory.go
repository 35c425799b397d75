// Package inmemory is the driver of pubsub.in-memory, a broker for development and tests.
//
// In the driver of the component library, a publisher waits until the app has processed
// the previous event, a failed event is lost, and the end of one subscription can end
// another one of the same topic.
package inmemory

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pull"
)

const (
	// maxWaiting is the number of events that wait for one subscriber.
	maxWaiting = 1000
	// maxFailed is the size of the failed events that wait for one subscriber, in bytes. Each counts with
	// overhead bytes more than it has.
	maxFailed, overhead = 256 << 20, 512
	// parallel is the number of events that a subscriber gets at the same time if the
	// component has the concurrencyMode "parallel".
	parallel = 10
)

// driver delivers each event to every subscriber of its topic.
type driver struct {
	log  logger.Logger           // may be nil
	mode contrib.ConcurrencyMode // empty if the component has none

	mu          sync.RWMutex
	subscribers []*subscriber
	running     sync.WaitGroup
	ctx         context.Context //nolint:containedctx // it ends with Close
	cancel      context.CancelFunc
}

// subscriber is a subscription of one topic.
type subscriber struct {
	topic      string
	waiting    chan *broker.Delivery
	failed     *pull.DelayQueue[*broker.Delivery]
	failedSize atomic.Int64
	ended      <-chan struct{}
}

// New returns a broker that has no events.
func New(l logger.Logger) contrib.PubSub {
	d := &driver{log: l}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Init implements contrib.PubSub.
func (d *driver) Init(_ context.Context, m contrib.Metadata) error {
	mode := broker.Setting(m.Properties, contrib.ConcurrencyKey)
	d.mode = contrib.ConcurrencyMode(mode)
	_, err := contrib.Concurrency(map[string]string{contrib.ConcurrencyKey: mode})
	return err
}

// Behaviour implements broker.Declarer. By default, quick events stay in order.
func (d *driver) Behaviour() broker.Behaviour {
	b := broker.Behaviour{Redelivery: broker.Counted, Volatile: true, KeepsOrder: true, Parallel: 1, Matches: matches, ReportsWildcard: true}
	b.Broadcast = func(req contrib.SubscribeRequest) broker.Tail { return &tail{driver: d, req: req} }
	switch d.mode {
	case contrib.Single:
		b.ParallelSetting = contrib.ConcurrencyKey
	case contrib.Parallel:
		b.Parallel = parallel
	}
	return b
}

// Features implements contrib.PubSub.
func (*driver) Features() []contrib.Feature {
	return []contrib.Feature{contrib.FeatureSubscribeWildcards}
}

// GetComponentMetadata implements contrib.PubSub.
func (*driver) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{contrib.ConcurrencyKey: {Type: "string"}}
}

// Publish implements contrib.PubSub. It only waits if a subscriber is far behind. An event
// without a subscriber is lost.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	d.mu.RLock()
	all := d.subscribers // never changed in place
	d.mu.RUnlock()
	for _, s := range all {
		if !matches(s.topic, req.Topic) {
			continue
		}
		m := s.delivery(&contrib.NewMessage{Topic: req.Topic, Data: req.Data, Metadata: req.Metadata, ContentType: req.ContentType}, 0)
		select {
		case s.waiting <- m:
			continue
		default: // only now it is worth a timer for the context
		}
		select {
		case s.waiting <- m:
		case <-s.ended:
		case <-ctx.Done():
			return fmt.Errorf("%d events wait for a subscriber that does not keep up: %w", maxWaiting, ctx.Err())
		}
	}
	return nil
}

// matches reports whether a subscription includes the topic. "orders*" stands for all
// longer topics that begin with "orders".
func matches(pattern, topic string) bool {
	if pattern == topic {
		return true
	}
	prefix, wildcard := strings.CutSuffix(pattern, "*")
	return wildcard && len(topic) > len(prefix) && strings.HasPrefix(topic, prefix)
}

func (s *subscriber) delivery(m *contrib.NewMessage, failures int) *broker.Delivery {
	return &broker.Delivery{NewMessage: m, Failures: failures, Acknowledge: func() error { return nil }, Postpone: func(pause time.Duration) error {
		total := s.failedSize.Add(size(m))
		if total > maxFailed {
			s.failedSize.Add(-size(m))
			return fmt.Errorf("it has %d MiB of failed events", maxFailed>>20)
		}
		s.failed.Add(s.delivery(m, failures+1), pause)
		return nil
	}}
}

func size(m *contrib.NewMessage) int64 { return int64(len(m.Data) + overhead) }

// Subscribe implements contrib.PubSub. The handler gets one event at a time, and a failed one again after a second.
func (d *driver) Subscribe(ctx context.Context, req contrib.SubscribeRequest, handler contrib.Handler) error {
	events, end, err := d.Receive(ctx, req, false)
	if err != nil {
		return err
	}
	d.running.Go(func() {
		defer end()
		for event, err := range events {
			if err != nil {
				continue
			}
			if err := handler(ctx, event.NewMessage); err != nil {
				_ = event.Postpone(time.Second) // nobody can be told that the memory is full
			}
		}
	})
	return nil
}

// Receive implements broker.Receiver. The events that wait for a subscription end with it.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, _ bool) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ctx.Err() != nil {
		return nil, nil, errors.New("the broker is closed")
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(d.ctx, cancel)
	s := &subscriber{topic: req.Topic, waiting: make(chan *broker.Delivery, maxWaiting), failed: pull.NewDelayQueue[*broker.Delivery](), ended: ctx.Done()}
	d.subscribers = append(slices.Clip(d.subscribers), s)
	d.running.Go(func() {
		for {
			m, ok := s.failed.Next(ctx)
			if !ok {
				return
			}
			s.failedSize.Add(-size(m.NewMessage))
			select {
			case s.waiting <- m:
			case <-ctx.Done():
			}
		}
	})
	return broker.Channel(ctx, s.waiting, nil), func() {
		stop()
		cancel()
		d.mu.Lock()
		defer d.mu.Unlock()
		d.subscribers = slices.DeleteFunc(slices.Clone(d.subscribers), func(other *subscriber) bool { return other == s })
	}, nil
}

// tail is an ordinary subscription, because each of those gets all new events.
type tail struct {
	driver *driver
	req    contrib.SubscribeRequest
	begun  bool
}

// Receive implements broker.Tail.
func (t *tail) Receive(ctx context.Context) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	if t.begun && t.driver.log != nil {
		t.driver.log.Warnf("this replica may have missed events of the topic %s, because the in-memory broker keeps none while a subscription is paused", t.req.Topic)
	}
	t.begun = true
	return t.driver.Receive(ctx, t.req, true)
}

// Close implements contrib.PubSub.
func (d *driver) Close() error {
	d.cancel()
	d.running.Wait()
	return nil
}
