// Package kafka has the drivers of pubsub.kafka and bindings.kafka, which are built on franz-go.
//
// They have the settings, the records, the partitioner and the group protocols of the component library's drivers, so
// both can share topics and consumer groups. Unlike those, they read each topic and partition independently of the
// others, and continue with the oldest unhandled event when the group's position is lost.
//
// A producer publishes through its sender. A receiver decides which topics can be read, and reports the others. Its
// member of the consumer group fetches records into one partition each, whose goroutine delivers them to a subscription.
package kafka

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// driver is what both drivers share. Only log is set before open has succeeded.
type driver struct {
	log      logger.Logger
	settings *settings
	codec    *codec
	producer *producer
	receiver *receiver
}

// open connects to the brokers.
func (d *driver) open(ctx context.Context, properties map[string]string) error {
	s, err := readSettings(properties, d.log)
	if err != nil {
		return err
	}
	c, err := newCluster(ctx, s, d.log)
	if err != nil {
		return err
	}
	p, err := newProducer(ctx, c)
	if err != nil {
		return err
	}
	d.settings = s
	d.codec = newCodec(s)
	d.producer = p
	d.receiver = newReceiver(c, p.sender, s, d.codec, d.log)
	d.receiver.start()
	return nil
}

// Close ends all subscriptions and closes the connections. It waits until no handler runs.
func (d *driver) Close() error {
	if d.receiver != nil {
		d.receiver.stop()
		d.producer.client.Close()
	}
	return nil
}

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() metadata.MetadataMap { return settingNames() }

func (d *driver) publish(ctx context.Context, topic string, data []byte, options map[string]string) error {
	record, err := d.codec.encode(topic, data, options)
	if err != nil {
		return err
	}
	return d.producer.send(ctx, []*kgo.Record{record})[0]
}

type pubSub struct{ driver }

// NewPubSub returns the driver of pubsub.kafka.
func NewPubSub(l logger.Logger) pubsub.PubSub { return &pubSub{driver{log: l}} }

// Init connects to the brokers.
func (d *pubSub) Init(ctx context.Context, m pubsub.Metadata) error { return d.open(ctx, m.Properties) }

// Features implements pubsub.PubSub.
func (d *pubSub) Features() []pubsub.Feature { return []pubsub.Feature{pubsub.FeatureBulkPublish} }

// Publish implements pubsub.PubSub.
func (d *pubSub) Publish(ctx context.Context, req *pubsub.PublishRequest) error {
	return pubsub.NewRetriableError(markRefused(d.publish(ctx, req.Topic, req.Data, req.Metadata)))
}

func markRefused(err error) error {
	if refusesRecord(err) {
		return errclass.Rejected.Mark(err)
	}
	return err
}

// BulkPublish implements pubsub.BulkPublisher. An invalid entry fails alone.
func (d *pubSub) BulkPublish(ctx context.Context, req *pubsub.BulkPublishRequest) (res pubsub.BulkPublishResponse, err error) {
	fail := func(id string, err error) {
		res.FailedEntries = append(res.FailedEntries, pubsub.BulkPublishResponseFailedEntry{EntryId: id, Error: pubsub.NewRetriableError(err)})
	}
	var records []*kgo.Record
	var ids []string
	for _, e := range req.Entries {
		options := broker.WithDefaults(req.Metadata, nil)
		maps.Copy(options, e.Metadata)
		record, err := d.codec.encode(req.Topic, e.Event, options)
		if err != nil {
			fail(e.EntryId, err)
			continue
		}
		records = append(records, record)
		ids = append(ids, e.EntryId)
	}
	for i, err := range d.producer.send(ctx, records) {
		if err != nil {
			fail(ids[i], markRefused(err))
		}
	}
	if len(res.FailedEntries) > 0 {
		return res, res.FailedEntries[0].Error
	}
	return res, nil
}

// PublishDeadLetter is the block's Publish for a dead letter. Another producer may have written its event, so only the
// topic's own size limit applies.
func (d *pubSub) PublishDeadLetter(ctx context.Context, req *pubsub.PublishRequest) error {
	record, err := d.codec.encodeDeadLetter(req.Topic, req.Data, req.Metadata)
	if err == nil {
		err = d.producer.send(ctx, []*kgo.Record{record})[0]
	}
	if refusesRecord(err) {
		return events.Drop(events.DeadLetterRefused, fmt.Sprintf("%v (it remains at offset %s of partition %s)", err, req.Metadata[offsetKey], req.Metadata[partitionKey]))
	}
	return pubsub.NewRetriableError(err)
}

// Subscribe implements pubsub.PubSub. It returns before the consumer group has a new member.
func (d *pubSub) Subscribe(ctx context.Context, req pubsub.SubscribeRequest, handler pubsub.Handler) error {
	avro, err := wantsAvro(req.Metadata)
	if err != nil {
		return err
	}
	return d.receiver.subscribe(ctx, &subscription{avro: avro, batchSize: 1, handle: oneByOne(handler)}, req.Topic)
}

// BulkSubscribe implements pubsub.BulkSubscriber. Each batch is from one partition.
func (d *pubSub) BulkSubscribe(ctx context.Context, req pubsub.SubscribeRequest, handler pubsub.BulkHandler) error {
	avro, err := wantsAvro(req.Metadata)
	if err != nil {
		return err
	}
	bulk := req.BulkSubscribeConfig
	return d.receiver.subscribe(ctx, &subscription{
		avro: avro, handle: inBatches(handler),
		batchSize: max(bulk.MaxMessagesCount, 1), batchWait: time.Duration(bulk.MaxAwaitDurationMs) * time.Millisecond,
	}, req.Topic)
}

// Behaviour implements the block's Declarer.
func (d *pubSub) Behaviour() broker.Behaviour {
	return broker.Behaviour{
		Durable: true, KeepsOrder: true, CheckTopic: checkTopic, Window: 1,
		MaxSize: func() int { return d.settings.MaxMessageBytes }, MessageID: messageID,
		Broadcast:    d.newTail,
		WindowReason: "an event fails or is slow, and Kafka has one position for each partition, so the later events of its partition wait; a deadLetterTopic avoids this",
	}
}

// messageID returns the position of a record. The time tells topics of the same name apart, and the hash tells records
// apart whose publisher has copied the position of another one into their headers.
func messageID(m *pubsub.NewMessage) string {
	if m.Metadata[offsetKey] == "" {
		return ""
	}
	return fmt.Sprintf("%s %s %s %x", m.Metadata[partitionKey], m.Metadata[offsetKey], m.Metadata[timestampKey], sha256.Sum256(m.Data))
}

var legalTopic = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

func checkTopic(topic string, subscribe bool) error {
	switch {
	case !legalTopic.MatchString(topic) || topic == "." || topic == "..":
		return errors.New("a topic in Kafka has at most 249 of the characters a-z, A-Z, 0-9, dot, _ and -, and is more than one or two dots")
	case !subscribe && (topic == "__consumer_offsets" || topic == "__transaction_state"):
		return errors.New("the topics __consumer_offsets and __transaction_state are for Kafka itself")
	}
	return nil
}
