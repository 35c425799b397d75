package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
	client "github.com/dapr/components-contrib/common/component/kafka"
	"github.com/dapr/kit/logger"
	"github.com/dapr/kit/retry"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/receiving"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/unexported"
)

// subscription passes the messages of one or more topics to the building block.
type subscription struct {
	schema client.SchemaType
	handle client.EventHandler
	ended  func() error // returns an error after the end of the subscription
	// lost reports a message that is given up.
	lost func(cause error)
	// report tells the block why a topic cannot be read, or with nil that it can.
	report func(topic string, err error)
	// bulk is nil unless the subscription wants batches.
	bulk *bulkSubscription
}

// receiver is one member of the consumer group, for all topics of a component. When these change, it
// joins the group again: a member for each topic would cost more connections, and every member has to
// join again whenever another one comes or goes.
type receiver struct {
	log     logger.Logger
	client  *client.Kafka
	group   sarama.ConsumerGroup
	groupID string
	brokers sarama.Client // that of the group
	pause   time.Duration // before it joins the group again
	retries retry.Config  // of a failed message
	// firstCounts has the number of partitions that each topic had when the receiver first read it.
	firstCounts sync.Map

	cancel  context.CancelFunc // ends run
	running sync.WaitGroup

	mu     sync.Mutex
	topics map[string]*subscription
	rejoin context.CancelFunc // ends the current session
}

func newReceiver(l logger.Logger) receiver {
	return receiver{log: l, topics: make(map[string]*subscription), cancel: func() {}, rejoin: func() {}}
}

func (r *receiver) start(c *client.Kafka, settings map[string]string) error {
	if err := noticeSilence(c); err != nil {
		return err
	}
	r.client = c
	r.group = *unexported.Field[sarama.ConsumerGroup](c, "clients", "consumerGroup")
	r.groupID = *unexported.Field[string](c, "consumerGroup")
	r.brokers = *unexported.Field[sarama.Client](r.group, "client")
	if err := isolate(r.brokers.Config(), settings); err != nil {
		return err
	}
	r.pause = *unexported.Field[time.Duration](c, "consumeRetryInterval")
	r.retries = *unexported.Field[retry.Config](c, "backOffConfig")
	if !*unexported.Field[bool](c, "consumeRetryEnabled") {
		r.retries.MaxRetries = 0
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.running.Go(func() { r.run(ctx) })
	return nil
}

// stop waits until no message is processed any more.
func (r *receiver) stop() {
	r.cancel()
	r.running.Wait()
}

// subscribe replaces other subscriptions to the topics. The subscription ends with the context.
func (r *receiver) subscribe(ctx context.Context, s *subscription, topics ...string) {
	s.ended = ctx.Err
	s.lost = func(cause error) { eventdrop.Report(ctx, cause) }
	s.report = func(topic string, err error) { receiving.Report(ctx, topic, err) }
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, topic := range topics {
		r.topics[topic] = s
	}
	r.rejoin()
	context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		maps.DeleteFunc(r.topics, func(_ string, other *subscription) bool { return other == s })
		r.rejoin()
	})
}

func (r *receiver) run(running context.Context) {
	for running.Err() == nil {
		r.mu.Lock()
		ctx, cancel := context.WithCancel(running)
		r.rejoin = cancel
		topics := maps.Clone(r.topics)
		r.mu.Unlock()

		if len(topics) == 0 {
			<-ctx.Done()
			continue
		}
		names := slices.Sorted(maps.Keys(topics))
		err := whileTopicIsNew(ctx, joinPatience, func() error {
			return r.group.Consume(ctx, names, &session{receiver: r, topics: topics, end: cancel})
		})
		if err != nil && ctx.Err() == nil {
			r.log.Errorf("cannot receive from the topics %q; trying again: %v", names, err)
			for topic, s := range topics {
				s.report(topic, err)
			}
		}
		backoff.Sleep(ctx, r.pause) // the group has changed, or the connection is lost
		cancel()
	}
}

// session is the time between two changes of the group. Its topics never change.
type session struct {
	*receiver
	topics map[string]*subscription
	end    context.CancelFunc
}

// Cleanup implements sarama.ConsumerGroupHandler.
func (s *session) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim processes the messages of a partition, one message or batch after the other. When it returns, the session
// ends, and the next one begins with the first message that is not marked.
func (s *session) ConsumeClaim(group sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	sub := s.topics[claim.Topic()]
	if sub == nil {
		return fmt.Errorf("the group has assigned a partition of %q to a member without this topic", claim.Topic())
	}
	ctx := group.Context()
	for {
		select {
		case <-ctx.Done():
			return nil
		case m, ok := <-claim.Messages():
			if !ok {
				return ctx.Err()
			}
			var err error
			if sub.bulk == nil {
				err = s.consume(group, sub, m)
			} else {
				err = s.consumeBatch(group, sub, sub.bulk.collect(ctx, m, claim.Messages()))
			}
			if err != nil {
				return err
			}
		}
	}
}

// consume processes and marks one message. It fails only if the session or the subscription has ended, and then the
// message arrives again.
func (s *session) consume(group sarama.ConsumerGroupSession, sub *subscription, m *sarama.ConsumerMessage) error {
	ctx := group.Context()
	if err := cmp.Or(ctx.Err(), sub.ended()); err != nil {
		return err
	}
	err := s.process(ctx, sub, m)
	switch {
	case err == nil:
		group.MarkMessage(m, "")
	case ctx.Err() != nil || sub.ended() != nil:
		return err
	default:
		s.log.Errorf("message lost: %s: %v. To try again until the app has it, set consumeRetryEnabled to true and backOffMaxRetries to -1", position(m), err)
		sub.lost(err)
	}
	return nil
}

// decode converts a message, for which it may have to ask the schema registry.
func (s *session) decode(sub *subscription, m *sarama.ConsumerMessage) (*client.NewEvent, error) {
	data, err := s.client.DeserializeValue(m, client.SubscriptionHandlerConfig{ValueSchemaType: sub.schema})
	if err != nil {
		return nil, err
	}
	return &client.NewEvent{Topic: m.Topic, Data: data, Metadata: client.GetEventMetadata(m, s.client)}, nil
}

func (s *session) process(ctx context.Context, sub *subscription, m *sarama.ConsumerMessage) error {
	return retry.NotifyRecover(func() error {
		event, err := s.decode(sub, m)
		if err != nil {
			return err
		}
		return sub.handle(ctx, event)
	}, s.retries.NewBackOffWithContext(ctx), func(err error, _ time.Duration) {
		s.log.Warnf("message failed; trying again: %s: %v", position(m), err)
	}, func() {
		s.log.Infof("message processed after a failure: %s", position(m))
	})
}

func position(m *sarama.ConsumerMessage) string {
	return fmt.Sprintf("topic %q, partition %d, offset %d", m.Topic, m.Partition, m.Offset)
}
