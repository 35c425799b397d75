package kafka

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/IBM/sarama"
	client "github.com/dapr/components-contrib/common/component/kafka"
	"github.com/dapr/components-contrib/pubsub"
)

// maxBatchBytes is the size of the values after which a batch takes no more messages. gRPC apps accept 4 MiB by default.
const maxBatchBytes = 2 << 20

// bulkSubscription passes the messages of each partition on in batches.
type bulkSubscription struct {
	handle  pubsub.BulkHandler
	maxSize int
	wait    time.Duration // for more messages, after the first one
}

// BulkSubscribe implements pubsub.BulkSubscriber. It returns before the consumer group has a new member.
func (d *pubSub) BulkSubscribe(ctx context.Context, req pubsub.SubscribeRequest, handler pubsub.BulkHandler) error {
	schema, err := client.GetValueSchemaType(req.Metadata)
	if err != nil {
		return err
	}
	config := req.BulkSubscribeConfig
	bulk := &bulkSubscription{handle: handler, maxSize: config.MaxMessagesCount, wait: time.Duration(config.MaxAwaitDurationMs) * time.Millisecond}
	d.subscribe(ctx, &subscription{schema: schema, bulk: bulk, handle: func(ctx context.Context, m *client.NewEvent) error {
		_, err := handler(ctx, &pubsub.BulkMessage{Topic: m.Topic, Entries: []pubsub.BulkMessageEntry{bulkEntry(0, m)}})
		return err
	}}, req.Topic)
	return nil
}

func bulkEntry(index int, m *client.NewEvent) pubsub.BulkMessageEntry {
	return pubsub.BulkMessageEntry{EntryId: strconv.Itoa(index), Event: m.Data, Metadata: m.Metadata}
}

// collect returns the first message with those that follow it in time.
func (b *bulkSubscription) collect(ctx context.Context, first *sarama.ConsumerMessage, more <-chan *sarama.ConsumerMessage) []*sarama.ConsumerMessage {
	ctx, cancel := context.WithTimeout(ctx, b.wait)
	defer cancel()
	batch := []*sarama.ConsumerMessage{first}
	size := len(first.Value)
	for len(batch) < b.maxSize && size < maxBatchBytes {
		select {
		case <-ctx.Done():
			return batch
		case m, ok := <-more:
			if !ok {
				return batch
			}
			batch = append(batch, m)
			size += len(m.Value)
		}
	}
	return batch
}

// consumeBatch is consume for consecutive messages. One that fails is retried alone, before the later ones.
func (s *session) consumeBatch(group sarama.ConsumerGroupSession, sub *subscription, batch []*sarama.ConsumerMessage) error {
	for len(batch) > 0 {
		done := s.processBatch(group.Context(), sub, batch)
		if done > 0 {
			group.MarkMessage(batch[done-1], "")
		}
		if done == len(batch) {
			break
		}
		if err := s.consume(group, sub, batch[done]); err != nil {
			return err
		}
		batch = batch[done+1:]
	}
	return nil
}

// processBatch returns how many of the first messages are done.
func (s *session) processBatch(ctx context.Context, sub *subscription, batch []*sarama.ConsumerMessage) (done int) {
	bulk := &pubsub.BulkMessage{Topic: batch[0].Topic}
	for i, m := range batch {
		event, err := s.decode(sub, m)
		if err != nil {
			break // consume reports it
		}
		bulk.Entries = append(bulk.Entries, bulkEntry(i, event))
	}
	ended := cmp.Or(ctx.Err(), sub.ended()) != nil
	if ended || len(bulk.Entries) == 0 {
		return 0
	}
	results, err := sub.bulk.handle(ctx, bulk)
	if err == nil {
		return len(bulk.Entries)
	}
	firstFailed := slices.IndexFunc(results, func(r pubsub.BulkSubscribeResponseEntry) bool { return r.Error != nil })
	return max(firstFailed, 0)
}
