package redis

import (
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Settings of pubsub.redis: maxLenApprox, streamTTL.
func TestTrimming(t *testing.T) {
	t.Parallel()
	t.Run("Redis 6.2", func(t *testing.T) { testTrimming(t, servers.Redis(t)) })
	t.Run("Redis 6.0", func(t *testing.T) { testTrimming(t, servers.RedisWithout(t, servers.Redis(t), "minid")) })
}

func TestFirstPublishToAServerWithoutMinID(t *testing.T) {
	t.Parallel()
	server := servers.RedisWithout(t, servers.Redis(t), "minid")
	client, d := connect(t, server), openWith(t, server, map[string]string{"streamTTL": "1h"})
	require.NoError(t, client.XAdd(t.Context(), &redis.XAddArgs{Stream: "t", ID: "1-1", Values: []any{"data", "old"}}).Err())
	event := &contrib.PublishRequest{Topic: "t", Data: []byte("\x00\xff"), Metadata: map[string]string{"a": "b"}}
	require.NoError(t, d.Publish(t.Context(), event))
	entries := client.XRange(t.Context(), "t", "-", "+").Val()
	require.Len(t, entries, 1)
	require.Equal(t, &contrib.NewMessage{Topic: "t", Data: event.Data, Metadata: event.Metadata}, message("t", entries[0]))
}

func testTrimming(t *testing.T, server string) {
	t.Helper()
	client := connect(t, server)
	const old, recent = 300, 200 // Redis trims whole nodes of 100 entries
	for topic, tt := range map[string]struct {
		settings map[string]string
		want     int
	}{
		"unlimited": {map[string]string{"maxLenApprox": "0"}, old + recent},
		"length":    {map[string]string{"maxLenApprox": "100"}, 100},
		"age":       {map[string]string{"streamTTL": "30d"}, recent},
		"ages":      {map[string]string{"streamTTL": "99999999999d"}, old + recent},
		"both":      {map[string]string{"maxLenApprox": "400", "streamTTL": "1h"}, 400},
	} {
		_, err := client.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for _, id := range numbered("1-", old) {
				p.XAdd(t.Context(), &redis.XAddArgs{Stream: topic, ID: id, Values: []any{"data", "x"}})
			}
			return nil
		})
		require.NoError(t, err)
		d := openWith(t, server, tt.settings)
		_, err = d.BulkPublish(t.Context(), bulk(topic, recent-1))
		require.NoError(t, err, topic)
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic}), topic)
		require.EqualValues(t, tt.want, client.XLen(t.Context(), topic).Val(), topic)
	}
}

// Settings of pubsub.redis: consumerID, queueDepth.
func TestEventsInOneRead(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	_, err := open(t, server, "1m").BulkPublish(t.Context(), bulk("t", 200))
	require.NoError(t, err)
	for group, tt := range map[string]struct {
		depth      string
		bulk, want int
	}{"standard": {"", 0, 20}, "chosen": {"3", 0, 3}, "bulk": {"", 100, 100}, "chosen for bulk": {"3", 100, 3}, "huge": {"9999999999", 0, 200}} {
		d := openWith(t, server, map[string]string{"consumerID": group, "queueDepth": tt.depth})
		s, err := d.newSession(t.Context(), contrib.SubscribeRequest{Topic: "t", BulkSubscribeConfig: contrib.BulkSubscribeConfig{MaxMessagesCount: tt.bulk}}, d.consumerID)
		require.NoError(t, err)
		events, err := s.readNew(t.Context())
		require.NoError(t, err)
		require.Len(t, events, tt.want, group)
		require.EqualValues(t, tt.want, d.client.XPending(t.Context(), "t", group).Val().Count, group)
	}
}

// Settings of pubsub.redis: concurrency, concurrencyMode, redeliverInterval.
func TestWhatTheBlockIsTold(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		settings map[string]string
		parallel int
		setting  string
		limit    time.Duration
	}{
		{nil, 10, "", 0},
		{map[string]string{"concurrency": "3", "processingTimeout": "5s"}, 3, "concurrency", 5 * time.Second},
		{map[string]string{"concurrencyMode": "single"}, 1, "concurrencyMode", 0},
		{map[string]string{"concurrencyMode": "parallel", "processingTimeout": "5s", "redeliverInterval": "0"}, 10, "", 0},
	} {
		s, _, err := decode(tt.settings)
		require.NoError(t, err)
		b := (&driver{settings: s}).Behaviour()
		require.Equal(t, []any{tt.parallel, tt.setting, tt.limit}, []any{b.Parallel, b.ParallelSetting, b.TimeLimit}, tt.settings)
	}
	_, _, err := decode(map[string]string{"concurrency": "many"})
	require.EqualError(t, err, `concurrency is "many": write a whole number, such as 100`)
}
