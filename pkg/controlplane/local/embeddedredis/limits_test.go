package embeddedredis_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/embeddedredis"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// A mebibyte holds ten of these.
var large = strings.Repeat("x", 100_000)

func TestTrimsOnlyProcessedEntries(t *testing.T) {
	ctx, c := t.Context(), open(t, nil, embeddedredis.Limits{History: 1 << 20})
	for topic, n := range map[string]int{"busy": 40, "quiet": 2, "unread": 20} {
		for i := range n {
			c.do("XADD", topic, i+1, "data", large)
		}
	}
	// One app fails to process event 3. Another one has not got further than event 30.
	c.do("XGROUP", "CREATE", "busy", "slow", 0)
	c.do("XGROUP", "CREATE", "busy", "failing", 0)
	c.do("XGROUP", "CREATE", "quiet", "app", 0)
	c.do(words("XREADGROUP GROUP app a NOACK STREAMS quiet >")...)
	c.do(words("XREADGROUP GROUP slow a NOACK COUNT 30 STREAMS busy >")...)
	c.do(words("XREADGROUP GROUP failing a STREAMS busy >")...)
	want := []string{"3-0"}
	for i := 1; i <= 40; i++ {
		if i != 3 {
			c.do("XACK", "busy", "failing", i)
		}
		if i > 22 { // eight are history
			want = append(want, fmt.Sprintf("%d-0", i))
		}
	}
	eventually.True(t, func() bool { return c.XLen(ctx, "busy").Val() <= int64(len(want)) }, "the stream is trimmed")

	c = c.killed()
	require.Equal(t, "2", c.do("XLEN", "quiet"))
	require.Equal(t, "20", c.do("XLEN", "unread"))
	c.do("XGROUP", "CREATE", "busy", "late", 0)
	var got []string
	for _, m := range c.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "late", Consumer: "a", Streams: []string{"busy", ">"}}).Val()[0].Messages {
		got = append(got, m.ID)
	}
	require.Equal(t, want, got)
}

func TestFullOfEvents(t *testing.T) {
	ctx, c := t.Context(), open(t, nil, embeddedredis.Limits{Data: 1 << 20, History: 1})
	publish := func() error { return c.Do(ctx, "XADD", "orders", "*", "data", large).Err() }
	for range 11 {
		require.NoError(t, publish())
	}
	for range 2 {
		require.ErrorContains(t, publish(), `at most 1 MiB of events, and most wait in the topic "orders"`)
		require.Equal(t, "11", c.do("XLEN", "orders"))
		c = c.killed()
	}

	// A subscriber makes room.
	c.do("SET", "lock", "mine")
	c.do("XGROUP", "CREATE", "orders", "app", 0)
	for _, m := range c.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "app", Consumer: "a", Streams: []string{"orders", ">"}}).Val()[0].Messages {
		c.do("XACK", "orders", "app", m.ID)
	}
	eventually.True(t, func() bool { return publish() == nil }, "there is room")
}

func TestFullOfKeys(t *testing.T) {
	const full = "at most 1 MiB of keys"
	ctx, c := t.Context(), open(t, nil, embeddedredis.Limits{Data: 1 << 20})
	for range 30 {
		c.do("SET", 0, large) // replacing a value needs no room
	}
	for i := range 11 {
		c.do("SET", i, large)
	}
	for range 2 {
		require.ErrorContains(t, c.Set(ctx, "more", 1, 0).Err(), full)
		require.ErrorContains(t, c.Eval(ctx, `redis.call("DEL", "more"); redis.call("HSET", "more", "a", 1)`, nil).Err(), full)
		_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Del(ctx, "0")
			return p.Set(ctx, "more", 1, 0).Err()
		})
		require.ErrorContains(t, err, full)
		require.Equal(t, "11", c.do("DBSIZE"))
		c = c.killed()
	}
	c.do("EVAL", `redis.call("EXPIRE", "0", 1000); redis.call("SET", "whole", 1)`, 0)
	c.do("DEL", 1)
	c.do("SET", "more", 1)
}

func TestJournalIsShortened(t *testing.T) {
	c := empty(t)
	c.do("PFADD", "visitors", "a", "b")
	for i := range 100 {
		c.do("SET", "key", fmt.Sprint(i, large))
	}
	eventually.True(t, func() bool {
		info, err := os.Stat(c.file)
		return err == nil && info.Size() < 9<<20
	}, "the journal is short")
	c.do("PFADD", "visitors", "b", "c")
	c = c.killed()
	require.Equal(t, "99x", c.do("GETRANGE", "key", 0, 2))
	require.Equal(t, "3", c.do("PFCOUNT", "visitors"))
}
