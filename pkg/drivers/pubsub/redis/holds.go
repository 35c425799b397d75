package redis

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// A group keeps the events of its topic for ever. Two kinds of readers end with their process, and must keep events only
// while they live: a broadcast subscription, which has no group, and the group of a temporary consumerID. Each renews a
// hold in a hash beside the stream.

// renewInterval is how often a reader renews its hold.
const renewInterval = time.Minute

// holdsKey can be neither a topic nor the key of an app. The number is the version of the format.
func holdsKey(topic string) string { return "||holds-1||" + topic }

// hold is a value of that hash. Its field is the name of a temporary group, or a random one for a broadcast.
type hold struct {
	Until time.Time `json:"until"`
	// After is the ID up to which a broadcast has read. It is "" for a group.
	After string `json:"after,omitempty"`
}

// renewScript is HSET. A server at its maxmemory refuses that, except in a script that has already changed something.
const renewScript = `redis.call("HDEL", KEYS[1], ARGV[1]) return redis.call("HSET", KEYS[1], ARGV[1], ARGV[2])`

// renewHold writes a hold. If the account may not, a broadcast can miss events, and a temporary group stays.
func (d *driver) renewHold(ctx context.Context, topic, name, after string) {
	text, _ := json.Marshal(hold{Until: time.Now().Add(topicapi.AbandonedAfter), After: after}) // a time and a string cannot fail
	_ = d.client.Eval(ctx, renewScript, []string{holdsKey(topic)}, name, text).Err()
}

// temporaryGroups renews the holds of a temporary consumerID while the component is open, also while its app is down.
type temporaryGroups struct {
	groups   sync.Map // the keys are of the type broker.Subscriber
	stop     context.CancelFunc
	renewing sync.WaitGroup
}

func (d *driver) holdTemporaryGroups(ctx context.Context) {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	d.temporary = &temporaryGroups{stop: stop}
	d.temporary.renewing.Go(func() {
		for backoff.Sleep(ctx, renewInterval) {
			for key := range d.temporary.groups.Range {
				group := key.(broker.Subscriber)
				d.renewHold(ctx, group.Topic, group.Consumer, "")
			}
		}
	})
}

// readers are those for whom a stream keeps its entries.
type readers struct {
	groups []redis.XInfoGroup
	// broadcasts has the ID up to which each has read.
	broadcasts []string
}

// readersOf returns the readers of a topic, after it has removed those whose hold has expired.
func (d *driver) readersOf(ctx context.Context, topic string) (all readers, err error) {
	holds, err := d.client.HGetAll(ctx, holdsKey(topic)).Result()
	if err != nil && !redis.HasErrorPrefix(err, "NOPERM") {
		return all, err
	}
	for name, text := range holds {
		var h hold
		if err := json.Unmarshal([]byte(text), &h); err != nil {
			return all, err
		}
		switch {
		case time.Now().After(h.Until):
			if err := d.removeReader(ctx, topic, name); err != nil {
				return all, err
			}
		case h.After != "":
			all.broadcasts = append(all.broadcasts, h.After)
		}
	}
	all.groups, err = groupsOf(ctx, d.client, topic)
	return all, err
}

// removeReader deletes the group and the hold with a name. Either may be missing.
func (d *driver) removeReader(ctx context.Context, topic, name string) error {
	server, err := d.client.Primary(ctx, topic)
	if err != nil {
		return err
	}
	if err := server.XGroupDestroy(ctx, topic, name).Err(); err != nil {
		return err
	}
	_ = d.client.HDel(ctx, holdsKey(topic), name).Err() // a hold without its group has no effect
	return nil
}

// leastRead returns the ID up to which all readers have got the entries.
func (r readers) leastRead() string {
	ids := slices.Clone(r.broadcasts)
	for _, g := range r.groups {
		ids = append(ids, g.LastDeliveredID)
	}
	if len(ids) == 0 {
		return "+"
	}
	return slices.MinFunc(ids, compareIDs)
}
