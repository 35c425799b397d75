package redis

import (
	"context"
	"iter"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// groupsBehind returns a subscriber itself and, if its topic has a wildcard, its groups in the matching streams. unread has
// the streams that the subscriber has not found yet.
func (d *driver) groupsBehind(ctx context.Context, s broker.Subscriber) (groups []broker.Subscriber, unread []string, err error) {
	all, err := d.streamsOf(ctx, s.Topic)
	if err != nil {
		return nil, nil, err
	}
	groups = []broker.Subscriber{s}
	for _, stream := range all[1:] {
		existing, err := groupsOf(ctx, d.client, stream)
		if err != nil {
			return nil, nil, err
		}
		own := groupIn(stream, s)
		if slices.ContainsFunc(existing, func(g redis.XInfoGroup) bool { return g.Name == own.Consumer }) {
			groups = append(groups, own)
		} else {
			unread = append(unread, stream)
		}
	}
	return groups, unread, nil
}

// Backlog implements broker.Inspector.
func (d *driver) Backlog(ctx context.Context, s broker.Subscriber) (total topicapi.Count, err error) {
	groups, unread, err := d.groupsBehind(ctx, s)
	if err != nil {
		return total, err
	}
	for _, g := range groups {
		count, err := d.backlogIn(ctx, g)
		if err != nil {
			return total, err
		}
		total.Events += count.Events
		total.AtLeast = total.AtLeast || count.AtLeast
		if total.Oldest.IsZero() || !count.Oldest.IsZero() && count.Oldest.Before(total.Oldest) {
			total.Oldest = count.Oldest
		}
	}
	for _, stream := range unread {
		length, err := d.client.XLen(ctx, stream).Result()
		if err != nil {
			return total, err
		}
		total.Events += length
	}
	return total, nil
}

// Waiting implements broker.Inspector.
func (d *driver) Waiting(ctx context.Context, s broker.Subscriber, after broker.Position) iter.Seq2[*broker.Stored, error] {
	groups, unread, err := d.groupsBehind(ctx, s)
	var all []iter.Seq2[*broker.Stored, error]
	for _, g := range groups {
		all = append(all, d.waitingIn(ctx, g, after))
	}
	for _, stream := range unread {
		all = append(all, d.storedIn(ctx, stream, after))
	}
	return inOrder(s.Topic, all, err)
}

// Stored implements broker.Inspector.
func (d *driver) Stored(ctx context.Context, topic string, after broker.Position) iter.Seq2[*broker.Stored, error] {
	names, err := d.streamsOf(ctx, topic)
	var all []iter.Seq2[*broker.Stored, error]
	for _, stream := range names {
		all = append(all, d.storedIn(ctx, stream, after))
	}
	return inOrder(topic, all, err)
}

// Purge implements broker.Inspector.
func (d *driver) Purge(ctx context.Context, topic string) error {
	s := broker.Subscriber{Topic: topic, Consumer: d.consumerID}
	groups, unread, err := d.groupsBehind(ctx, s)
	if err != nil {
		return err
	}
	for _, stream := range unread {
		g := groupIn(stream, s)
		if err := d.client.XGroupCreate(ctx, stream, g.Consumer, "0").Err(); err != nil && !redis.HasErrorPrefix(err, "BUSYGROUP") {
			return err
		}
		groups = append(groups, g)
	}
	for _, g := range groups {
		if err := d.purgeIn(ctx, g); err != nil {
			return err
		}
	}
	return nil
}

// inOrder merges the events of a subscription's streams by their positions, which begin with the time. If failure is not nil,
// it yields only that.
func inOrder(subscribed string, all []iter.Seq2[*broker.Stored, error], failure error) iter.Seq2[*broker.Stored, error] {
	type head struct {
		event *broker.Stored
		next  func() (*broker.Stored, error, bool)
	}
	return func(yield func(*broker.Stored, error) bool) {
		var heads []head
		err := failure
		advance := func(next func() (*broker.Stored, error, bool)) {
			var event *broker.Stored
			if err == nil {
				event, err, _ = next()
			}
			if event != nil {
				heads = append(heads, head{event, next})
			}
		}
		for _, events := range all {
			next, stop := iter.Pull2(events)
			defer stop()
			advance(next)
		}
		for err == nil && len(heads) > 0 {
			slices.SortStableFunc(heads, func(a, b head) int { return a.event.Position.Compare(b.event.Position) })
			first := heads[0]
			heads = heads[1:]
			first.event.ID = idAmong(subscribed, &first.event.Delivery)
			if !yield(first.event, nil) {
				return
			}
			advance(first.next)
		}
		if err != nil {
			yield(nil, err)
		}
	}
}
