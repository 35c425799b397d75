package redis

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

var _ broker.RoomMaker = (*driver)(nil)

// freePerShare is the ratio of the free memory to what any topic may keep. Without that share, an idle topic that has filled
// half of the server would leave a new one only its history.
const freePerShare = 8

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
		share := (limit - used) / freePerShare
		result, err = d.trim(ctx, topic, max(length*mean-excess, share, historyBytes), true)
	}
	d.warnOfTrim(ctx, topic, err)
	if result.unread > 0 {
		warning, _ := d.unreadWarnings.LoadOrStore(topic, &rate.Sometimes{Interval: time.Hour})
		warning.(*rate.Sometimes).Do(func() {
			d.log.Warnf("the oldest events of the topic %s are deleted, because it has no subscriber and Redis uses over half of its maxmemory", topic)
		})
	}
	length, mean, err = d.measure(ctx, topic)
	used, limit = d.memory(ctx, topic)
	held := min(length*mean, used) // one large event inflates the mean
	return err != nil || limit == 0 || topicapi.HasRoom(held, limit-used)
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
func (d *driver) LargestHolder(ctx context.Context) (largest topicapi.Holder, found bool) {
	topics, _ := streams(ctx, d.client, "") // those that it has found in time are better than none
	for topic := range topics {
		length, mean, err := d.measure(ctx, topic)
		if err == nil && length*mean > largest.Bytes {
			largest = topicapi.Holder{Topic: topic, Bytes: length * mean}
		}
	}
	if largest.Bytes == 0 {
		return largest, false
	}
	if used, _ := d.memory(ctx, largest.Topic); used > 0 {
		largest.Bytes = min(largest.Bytes, used)
	}
	all, err := d.readersOf(ctx, largest.Topic)
	if err != nil {
		return largest, false
	}
	least := "" // the ID up to which the slowest group has acknowledged all entries
	for _, g := range all.groups {
		done := g.LastDeliveredID
		pending, _ := pendingAfter(ctx, d.client, broker.Subscriber{Topic: largest.Topic, Consumer: g.Name}, broker.Position{}, "+", 1)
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
