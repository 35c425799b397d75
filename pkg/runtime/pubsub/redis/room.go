package redis

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/internal/pubsub/retention"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
)

var _ broker.RoomMaker = (*driver)(nil)

// isOutOfMemory reports whether the server has refused a command because of its maxmemory.
func isOutOfMemory(err error) bool { return err != nil && redis.IsOOMError(err) }

// addError describes the failure of a publish.
func addError(err error) error {
	if isOutOfMemory(err) {
		return fmt.Errorf("%w: %w", broker.ErrFull, err)
	}
	return fmt.Errorf("add to the stream: %w", err)
}

// MakeRoom implements broker.RoomMaker. It trims only the publisher's own topic, because the other streams of a server
// need not be topics.
func (d *driver) MakeRoom(ctx context.Context, topic string) bool {
	if d.retentionChosen {
		return true // a publish is what trims such a stream
	}
	used, limit := d.memory(ctx, topic)
	if !isShort(used, limit) {
		return true
	}
	length, mean, err := d.measure(ctx, topic)
	var result trimResult
	if err == nil {
		excess := used - limit/2
		result, err = d.trim(ctx, topic, max(length*mean-excess, historyBytes), true)
	}
	d.warnOfTrim(ctx, topic, err)
	if result.unread > 0 {
		d.unreadWarning.Do(func() {
			d.log.Warnf("the oldest events of the topic %s are deleted, because it has no subscriber and Redis uses over half of its maxmemory", topic)
		})
	}
	length, mean, err = d.measure(ctx, topic)
	used, limit = d.memory(ctx, topic)
	return err != nil || limit == 0 || retention.HasRoom(length*mean, limit-used)
}

// isShort reports whether a server uses over half of its maxmemory.
func isShort(used, limit int64) bool { return limit > 0 && used > limit/2 }

// memory returns the bytes of the server that has a topic. limit is 0 if it is unknown, or if the server evicts keys, so
// that it is full by design.
func (d *driver) memory(ctx context.Context, topic string) (used, limit int64) {
	server, err := d.client.Primary(ctx, topic)
	if err != nil {
		return 0, 0
	}
	info := server.InfoMap(ctx, "memory")
	if info.Item("Memory", "maxmemory_policy") != "noeviction" {
		return 0, 0
	}
	// A missing field counts as 0.
	used, _ = strconv.ParseInt(info.Item("Memory", "used_memory"), 10, 64)
	limit, _ = strconv.ParseInt(info.Item("Memory", "maxmemory"), 10, 64)
	return used, limit
}

// LargestHolder implements broker.RoomMaker.
func (d *driver) LargestHolder(ctx context.Context) (largest retention.Holder, found bool) {
	topics, _ := streams(ctx, d.client) // those that it has found in time are better than none
	for topic := range topics {
		length, mean, err := d.measure(ctx, topic)
		if err == nil && length*mean > largest.Bytes {
			largest = retention.Holder{Topic: topic, Bytes: length * mean}
		}
	}
	if largest.Bytes == 0 {
		return largest, false
	}
	all, err := d.readersOf(ctx, largest.Topic)
	if err != nil {
		return largest, false
	}
	least := "" // the ID up to which the slowest group has acknowledged all entries
	for _, g := range all.groups {
		done := g.LastDeliveredID
		pending, _ := pendingAfter(ctx, d.client, pubsub.Subscriber{Topic: largest.Topic, Consumer: g.Name}, pubsub.Position{}, "+", 1)
		if len(pending) > 0 {
			done = previousID(pending[0])
		}
		if least == "" || compareIDs(done, least) < 0 {
			least = done
			largest.Consumer = g.Name
		}
	}
	largest.Broadcast = slices.ContainsFunc(all.broadcasts, func(after string) bool { return least == "" || compareIDs(after, least) < 0 })
	return largest, true
}
