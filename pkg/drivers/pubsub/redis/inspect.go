package redis

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

const (
	// peekBatch is how many events one command reads for a look at them.
	peekBatch = 100
	// maxCounted is how many new events are counted if Redis does not know their number.
	maxCounted = 10_000
)

var _ broker.Inspector = (*driver)(nil)

// Subscribers implements broker.Inspector.
func (d *driver) Subscribers(ctx context.Context, topic string) (all []broker.Subscriber, err error) {
	topics := map[string]bool{topic: true}
	listsAll := topic == ""
	if listsAll {
		topics, err = streams(ctx, d.client, "")
		if err != nil {
			return nil, err
		}
	}
	for topic := range topics {
		groups, err := groupsOf(ctx, d.client, topic)
		if err != nil {
			return nil, err
		}
		for _, g := range groups {
			if !listsAll || !isWildcardGroup(g.Name) { // the group in the wildcard's own stream stands for those
				all = append(all, broker.Subscriber{Topic: topic, Consumer: g.Name})
			}
		}
	}
	return all, nil
}

// streams returns the streams whose names match a glob pattern of Redis, or all for "".
func streams(ctx context.Context, c *redisclient.Client, glob string) (map[string]bool, error) {
	var mu sync.Mutex
	all := make(map[string]bool)
	scan := func(ctx context.Context, server redis.Cmdable) error {
		keys := server.ScanType(ctx, 0, glob, 10*page, "stream").Iterator()
		for keys.Next(ctx) {
			mu.Lock()
			all[keys.Val()] = true
			mu.Unlock()
		}
		if err := keys.Err(); err != nil {
			return fmt.Errorf("list the streams, which needs Redis 6 and the command SCAN: %w", err)
		}
		return nil
	}
	if cluster, ok := c.UniversalClient.(*redis.ClusterClient); ok {
		return all, cluster.ForEachMaster(ctx, func(ctx context.Context, server *redis.Client) error { return scan(ctx, server) })
	}
	return all, scan(ctx, c)
}

func groupsOf(ctx context.Context, c *redisclient.Client, topic string) ([]redis.XInfoGroup, error) {
	server, err := c.Primary(ctx, topic)
	if err != nil {
		return nil, err
	}
	groups, err := server.XInfoGroups(ctx, topic).Result()
	if err != nil && strings.Contains(strings.ToLower(err.Error()), "no such key") { // Redis has no code for it
		return nil, nil
	}
	return groups, err
}

func (d *driver) group(ctx context.Context, s broker.Subscriber) (*redis.XInfoGroup, error) {
	groups, err := groupsOf(ctx, d.client, s.Topic)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		if g.Name == s.Consumer {
			return &g, nil
		}
	}
	return nil, fmt.Errorf("%s has not subscribed to the topic %s yet", s.Consumer, s.Topic)
}

// backlogIn counts the events that a group has not acknowledged in one stream.
func (d *driver) backlogIn(ctx context.Context, s broker.Subscriber) (topicapi.Count, error) {
	g, err := d.group(ctx, s)
	if err != nil {
		return topicapi.Count{}, err
	}
	count := topicapi.Count{Events: g.Pending + max(g.Lag, 0)}
	delivered := position(g.LastDeliveredID)
	if g.Lag <= 0 { // before version 7, and after some deletions, Redis does not know it
		for _, err := range d.storedIn(ctx, s.Topic, delivered) {
			if err != nil {
				return count, err
			}
			count.AtLeast = count.Events == g.Pending+maxCounted
			if count.AtLeast {
				break
			}
			count.Events++
		}
	}
	if count.Events == 0 {
		return count, nil
	}
	pending, err := pendingAfter(ctx, d.client, s, broker.Position{}, "+", 1)
	if len(pending) > 0 || err != nil {
		for _, id := range pending {
			count.Oldest = timeOf(position(id))
		}
		return count, err
	}
	first, err := d.client.XRangeN(ctx, s.Topic, following(delivered), "+", 1).Result()
	for _, m := range first {
		count.Oldest = timeOf(position(m.ID))
	}
	return count, err
}

func pendingAfter(ctx context.Context, c *redisclient.Client, s broker.Subscriber, after broker.Position, last string, n int64) (ids []string, err error) {
	pending, err := c.XPendingExt(ctx, &redis.XPendingExtArgs{Stream: s.Topic, Group: s.Consumer, Start: following(after), End: last, Count: n}).Result()
	if errors.Is(err, redis.Nil) {
		return nil, nil
	}
	for _, p := range pending {
		ids = append(ids, p.ID)
	}
	return ids, err
}

// waitingIn returns the events that a group has not acknowledged in one stream.
func (d *driver) waitingIn(ctx context.Context, s broker.Subscriber, after broker.Position) iter.Seq2[*broker.Stored, error] {
	return func(yield func(*broker.Stored, error) bool) {
		g, err := d.group(ctx, s)
		for more := true; more && err == nil; {
			var ids []string
			ids, err = pendingAfter(ctx, d.client, s, after, g.LastDeliveredID, peekBatch)
			more = len(ids) == peekBatch
			for _, id := range ids {
				var found []redis.XMessage // none if the stream was trimmed
				found, err = d.client.XRange(ctx, s.Topic, id, id).Result()
				if err != nil {
					break
				}
				after = position(id)
				if len(found) == 0 {
					continue
				}
				if !yield(stored(s.Topic, found[0]), nil) {
					return
				}
			}
		}
		if err != nil {
			yield(nil, err)
			return
		}
		if delivered := position(g.LastDeliveredID); delivered.Compare(after) > 0 {
			after = delivered
		}
		d.storedIn(ctx, s.Topic, after)(yield)
	}
}

// storedIn returns the events of one stream.
func (d *driver) storedIn(ctx context.Context, topic string, after broker.Position) iter.Seq2[*broker.Stored, error] {
	return func(yield func(*broker.Stored, error) bool) {
		var err error
		// Events can be large, and the caller may want only a few.
		for n := int64(2); err == nil; n = min(2*n, peekBatch) {
			var messages []redis.XMessage
			messages, err = d.client.XRangeN(ctx, topic, following(after), "+", n).Result()
			for _, m := range messages {
				after = position(m.ID)
				if !yield(stored(topic, m), nil) {
					return
				}
			}
			if err == nil && int64(len(messages)) < n {
				return
			}
		}
		yield(nil, err)
	}
}

// purgeIn acknowledges all events of one stream for a group.
func (d *driver) purgeIn(ctx context.Context, s broker.Subscriber) error {
	topic := s.Topic
	server, err := d.client.Primary(ctx, topic)
	if err != nil {
		return err
	}
	stream := redis.NewMapStringInterfaceCmd(ctx, "XINFO", "STREAM", topic)
	if err := server.Process(ctx, stream); err != nil {
		return err
	}
	end := fmt.Sprint(stream.Val()["last-generated-id"]) // later events are not purged
	skip := []any{"XGROUP", "SETID", topic, s.Consumer, end}
	// Redis has this count since version 7. Without it, the group's lag is unknown, which autoscalers take for none.
	if added, counts := stream.Val()["entries-added"]; counts {
		skip = append(skip, "ENTRIESREAD", added)
	}
	if err := server.Do(ctx, skip...).Err(); err != nil {
		return err
	}
	for {
		ids, err := pendingAfter(ctx, d.client, s, broker.Position{}, end, page)
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			d.trimAfterDrop(ctx, topic)
			return nil
		}
		if err := d.client.XAck(ctx, topic, s.Consumer, ids...).Err(); err != nil {
			return err
		}
	}
}

// Unsubscribe implements broker.Inspector.
func (d *driver) Unsubscribe(ctx context.Context, s broker.Subscriber) error {
	groups, _, err := d.groupsBehind(ctx, s)
	if err != nil {
		return err
	}
	for _, g := range slices.Backward(groups) { // The first keeps the subscriber in the list until all are gone.
		if err := d.removeReader(ctx, g.Topic, g.Consumer); err != nil {
			return err
		}
		d.trimAfterDrop(ctx, g.Topic)
	}
	return nil
}

// trimAfterDrop frees the memory of events that the user has dropped. No acknowledgement would, and other topics may need it.
func (d *driver) trimAfterDrop(ctx context.Context, topic string) {
	if d.retentionChosen {
		return
	}
	used, limit := d.memory(ctx, topic)
	_, err := d.trim(ctx, topic, historyBytes, isShort(used, limit))
	d.warnOfTrim(ctx, topic, err)
}

// Release implements broker.Inspector.
func (d *driver) Release(ctx context.Context, topic string, letters ...broker.Position) error {
	if d.retentionChosen {
		return nil
	}
	all, err := d.readersOf(ctx, topic)
	if err != nil || len(all.groups)+len(all.broadcasts) > 0 {
		return err
	}
	ids := make([]string, len(letters))
	for i, at := range letters {
		ids[i] = fmt.Sprintf("%d-%d", at.Major, at.Minor)
	}
	err = d.client.XDel(ctx, topic, ids...).Err()
	d.warnOfTrim(ctx, topic, err) // an account without XDEL can still replay
	return nil
}

// noteKey can be neither a topic nor the key of an app, whose id comes before the first ||.
func noteKey(topic, name string) string { return "||replayed||" + topic + "||" + name }

// Note implements broker.Inspector.
func (d *driver) Note(ctx context.Context, topic, name string) (string, error) {
	text, err := d.client.Get(ctx, noteKey(topic, name)).Result()
	if errors.Is(err, redis.Nil) {
		return "", nil
	}
	return text, err
}

// SetNote implements broker.Inspector.
func (d *driver) SetNote(ctx context.Context, topic, name, text string) error {
	return d.client.Set(ctx, noteKey(topic, name), text, 0).Err()
}

func stored(topic string, m redis.XMessage) *broker.Stored {
	at := position(m.ID)
	return &broker.Stored{Delivery: broker.Delivery{NewMessage: message(topic, m), ID: m.ID}, Position: at, Time: timeOf(at)}
}

func position(id string) broker.Position {
	at, number := splitID(id)
	return broker.Position{Major: at, Minor: number}
}

// following returns the least ID after a position.
func following(p broker.Position) string { return fmt.Sprintf("%d-%d", p.Major, p.Minor+1) }

func timeOf(p broker.Position) time.Time { return time.UnixMilli(int64(p.Major)).UTC() }
