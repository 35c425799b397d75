package redis

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func connect(t *testing.T, server string) *redis.Client {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: server, ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, prefix+strconv.Itoa(i))
	}
	return names
}

// subscribeToAll returns a function that sends an event through each topic.
func subscribeToAll(t *testing.T, d *driver, topics []string) (exchange func()) {
	t.Helper()
	next := make(map[string]func() *broker.Delivery)
	for _, topic := range topics {
		next[topic], _ = subscribeTo(t, d, contrib.SubscribeRequest{Topic: topic}, false)
	}
	return func() {
		t.Helper()
		for _, topic := range topics {
			require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic, Data: []byte(topic)}))
		}
		for _, topic := range topics {
			event := next[topic]()
			require.Equal(t, topic, string(event.Data))
			require.NoError(t, event.Acknowledge())
		}
	}
}

// awaitSleepers waits until the watcher's rounds have that many sessions.
func awaitSleepers(t *testing.T, d *driver, want int) {
	t.Helper()
	w := d.reader.watcher
	eventually.True(t, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		n := 0
		for _, inRound := range w.sleepers {
			if inRound {
				n++
			}
		}
		return n == want
	}, "%d sessions sleep", want)
}

// awaitSilence waits until the driver sends no more than the watcher's next round for a while.
func awaitSilence(t *testing.T, cable *servers.Cable) {
	t.Helper()
	eventually.True(t, func() bool {
		before := cable.Requests()
		time.Sleep(4 * readWait)
		return cable.Requests() <= before+1
	}, "idle subscriptions do not poll")
}

func TestManyTopicsShareConnectionsAndDoNotPoll(t *testing.T) {
	t.Parallel()
	cable := servers.NewCable(t, servers.Redis(t))
	d := openWith(t, cable.Address, map[string]string{"poolSize": "1"})
	exchange := subscribeToAll(t, d, numbered("t", 100))
	exchange()
	awaitSleepers(t, d, 100)
	awaitSilence(t, cable)
	exchange()
	const publishing, pipelines, watching = 1, 2, 1
	require.LessOrEqual(t, cable.Connections(), publishing+pipelines+watching+maxBlocking)
}

func TestShardedRedis(t *testing.T) {
	t.Parallel()
	first := servers.RedisCluster(t)[0].Primary
	client := connect(t, first)
	// For the topics of its own slots, a node is like a sharding proxy.
	for _, redisType := range []string{"node", "cluster"} {
		var topics []string
		for _, topic := range numbered(redisType, 100) {
			if redisType == "cluster" || client.ClusterKeySlot(t.Context(), topic).Val() < 8192 {
				topics = append(topics, topic)
			}
		}
		t.Run(redisType, func(t *testing.T) {
			t.Parallel()
			d := openWith(t, first, map[string]string{"redisType": redisType})
			const tagged = 10
			exchangeTagged := subscribeToAll(t, d, numbered("{"+topics[0]+"}", tagged))
			awaitSleepers(t, d, tagged)
			exchange := subscribeToAll(t, d, topics[1:3*maxWatches])
			exchangeTagged()
			exchange()
			eventually.True(t, func() bool { return !d.reader.watcher.hasRoom("other") }, "each slot has its own rounds")
			exchangeTagged()
			exchange()
			require.LessOrEqual(t, int(d.reader.client.PoolStats().TotalConns), maxReaderConnections+maxBlocking+2, "for both servers")

			response, err := d.BulkPublish(t.Context(), bulk(topics[0], 50))
			require.NoError(t, err)
			require.Empty(t, response.FailedEntries)
			require.EqualValues(t, 50, d.client.XLen(t.Context(), topics[0]).Val())
		})
	}
}

func TestAnAccountWithFewCommands(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	for user, rules := range map[string][]any{
		"usual":   {"+@all", "-@dangerous"},
		"minimal": {"+ping", "+xadd", "+xgroup", "+xreadgroup", "+xack", "+xpending", "+xclaim"},
	} {
		require.NoError(t, connect(t, server).Do(t.Context(), append([]any{"acl", "setuser", user, "on", ">a b@c", "~" + user + "*"}, rules...)...).Err())
		d := openWith(t, server, map[string]string{"redisUsername": user, "redisPassword": "a b@c"})
		exchange := subscribeToAll(t, d, numbered(user, 2*maxBlocking))
		if user == "usual" {
			awaitSleepers(t, d, 2*maxBlocking)
		} else {
			eventually.True(t, d.reader.watcher.isStopped, "the sessions poll")
		}
		exchange()
	}
}

// The idle instance gets no event, so only the watcher can tell it to look at the other consumers.
func TestAnIdleInstanceReclaimsWhatAnotherHasTaken(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	cable := servers.NewCable(t, server)
	d := open(t, cable.Address, "200ms")
	next, _ := subscribe(t, d, false)
	awaitSleepers(t, d, 1)
	awaitSilence(t, cable)
	_, err := connect(t, server).TxPipelined(t.Context(), func(p redis.Pipeliner) error {
		p.XAdd(t.Context(), &redis.XAddArgs{Stream: "t", Values: []any{"data", "x"}})
		p.XReadGroup(t.Context(), &redis.XReadGroupArgs{Group: "app", Consumer: "app-killed", Streams: []string{"t", ">"}, Block: -1})
		return nil
	})
	require.NoError(t, err)
	require.Equal(t, "x", string(next().Data))
}

func bulk(topic string, n int) *contrib.BulkPublishRequest {
	req := &contrib.BulkPublishRequest{Topic: topic}
	for _, id := range numbered("", n) {
		req.Entries = append(req.Entries, contrib.BulkMessageEntry{EntryId: id, Event: []byte(id), Metadata: map[string]string{"n": id}})
	}
	return req
}

func TestABatchNeedsFewRoundTrips(t *testing.T) {
	t.Parallel()
	const events, limit = 500, 50
	cable := servers.NewCable(t, servers.Redis(t))
	d := open(t, cable.Address, "1m")
	require.Less(t, cable.RoundTrips(func() {
		_, err := d.BulkPublish(t.Context(), bulk("t", events))
		require.NoError(t, err)
	}), limit, "publish")

	next, _ := subscribeTo(t, d, contrib.SubscribeRequest{Topic: "t", BulkSubscribeConfig: contrib.BulkSubscribeConfig{MaxMessagesCount: 100}}, false)
	var all []*broker.Delivery
	for _, id := range numbered("", events) {
		event := next()
		require.Equal(t, id, string(event.Data))
		require.Equal(t, map[string]string{"n": id}, event.Metadata)
		all = append(all, event)
	}
	require.Less(t, cable.RoundTrips(func() {
		for _, event := range all {
			require.NoError(t, event.Postpone(0))
		}
		for i := range all {
			all[i] = next()
		}
	}), limit, "retry")
	require.Less(t, cable.RoundTrips(func() {
		var group sync.WaitGroup
		for _, event := range all {
			group.Go(func() { assert.NoError(t, event.Acknowledge()) })
		}
		group.Wait()
	}), limit, "acknowledge")
	require.Empty(t, owners(t, cable.Address))
}

func TestEachEntryHasItsResult(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	admin := connect(t, server)
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "app", "on", ">old", "~*", "+@all").Err())
	d := openWith(t, server, map[string]string{"redisUsername": "app", "redisPassword": "old"})
	failed := func(topic, want string) (ids []string) {
		response, err := d.BulkPublish(t.Context(), bulk(topic, 4))
		require.ErrorContains(t, err, want)
		for _, f := range response.FailedEntries {
			require.ErrorContains(t, f.Error, want)
			ids = append(ids, f.EntryId)
		}
		return ids
	}
	// The stream has two IDs left.
	require.NoError(t, admin.XAdd(t.Context(), &redis.XAddArgs{Stream: "full", ID: "18446744073709551615-18446744073709551613", Values: []any{"data", ""}}).Err())
	require.Equal(t, []string{"2", "3"}, failed("full", "exhausted"))

	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "app", "<old", ">new").Err())
	require.NoError(t, admin.Do(t.Context(), "client", "kill", "user", "app").Err())
	require.Equal(t, numbered("", 4), failed("t", "WRONGPASS"))
	_, _, err := d.Receive(t.Context(), contrib.SubscribeRequest{Topic: "t"}, false)
	require.ErrorContains(t, err, "WRONGPASS")
}

func TestSubscribeRepeatsAFailedEvent(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	d := open(t, server, "1m")
	publish(t, d, "x")
	results := make(chan error)
	require.NoError(t, d.Subscribe(t.Context(), contrib.SubscribeRequest{Topic: "t"}, func(context.Context, *contrib.NewMessage) error { return <-results }))
	for _, result := range []error{errors.New("failed"), nil} {
		select {
		case results <- result:
		case <-time.After(time.Minute):
			t.Fatal("no event arrives")
		}
	}
	eventually.True(t, func() bool { return len(owners(t, server)) == 0 }, "the event is acknowledged")
}
