package kafka

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/dapr/components-contrib/pubsub"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

// tail reads all partitions of a topic through a receiver of its own, which joins no group and commits nothing.
type tail struct {
	driver *driver
	req    pubsub.SubscribeRequest
	// memory has the positions. It is nil until Receive has found the ends of the partitions.
	memory *memory
}

func (d *pubSub) newTail(req pubsub.SubscribeRequest) broker.Tail {
	return &tail{driver: &d.driver, req: req}
}

// Receive implements the block's Tail.
func (t *tail) Receive(ctx context.Context) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	d := t.driver
	own := *d.settings
	own.groupless = true
	own.oldest = false
	r := newReceiver(d.receiver.cluster, d.producer.sender, &own, d.codec, d.log)
	if t.memory == nil {
		if err := r.beginAtEnd(ctx, t.req.Topic); err != nil {
			return nil, nil, fmt.Errorf("find the end of the topic %q: %w", t.req.Topic, err)
		}
		t.memory = r.memory
	}
	r.memory = t.memory
	events, unsubscribe, err := t.pull(ctx, &pubSub{driver{receiver: r}})
	if err != nil {
		return nil, nil, err
	}
	r.start()
	return events, func() {
		unsubscribe()
		r.stop()
	}, nil
}

func (t *tail) pull(ctx context.Context, from *pubSub) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	if t.req.BulkSubscribeConfig.MaxMessagesCount > 0 {
		return broker.PullBatches(ctx, func(ctx context.Context, h pubsub.BulkHandler) error { return from.BulkSubscribe(ctx, t.req, h) })
	}
	return broker.Pull(ctx, func(ctx context.Context, h pubsub.Handler) error { return from.Subscribe(ctx, t.req, h) })
}

// beginAtEnd remembers the end of each partition as its position. A partition whose leader does not respond later begins
// with the first record that is not older than this call. The receiver must not run yet.
func (r *receiver) beginAtEnd(ctx context.Context, name string) error {
	t := new(topic)
	r.topics[name] = t
	defer delete(r.topics, name)
	r.describeTopics(ctx)
	if t.err != nil && !isUnready(t.err) {
		return t.err
	}
	if t.partitions == 0 {
		r.memory.restart(name)
		return nil
	}
	queries := make(map[partitionID]int64)
	for number := range int32(t.partitions) {
		queries[partitionID{name, number}] = queryEnd
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	// After an error, the response still has the partitions of the other leaders.
	response, _ := newListRequest(r.settings.isolation, slices.Collect(maps.Keys(queries)), queries).RequestWith(ctx, r.sender.client)
	if response == nil {
		return nil
	}
	for id := range queries {
		if end := findOffset(response, id); end.err == nil {
			r.memory.resume(id, kgo.EpochOffset{Offset: end.offset, Epoch: unknown})
		}
	}
	return nil
}

// assignAll starts all partitions of the topic of a member without a group, at their remembered positions.
func (m *member) assignAll(topic string, partitions int) {
	offsets := make(map[int32]kgo.Offset)
	for number := range int32(partitions) {
		offsets[number] = kgo.NewOffset().At(unknown)
	}
	all := m.newPartitions(topic, offsets, nil)
	for _, p := range all {
		p.beginsAtEnd = false // the end has moved since beginAtEnd
		offsets[p.id.number] = p.firstFetch()
	}
	m.limitFetches(all)
	m.start(all)
	m.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets})
}
