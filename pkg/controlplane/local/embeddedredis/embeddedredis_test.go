package embeddedredis_test

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/embeddedredis"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const patience = 30 * time.Second

// client is connected to an embedded Redis of its own.
type client struct {
	*redis.Client
	tb     testing.TB
	file   string
	limits embeddedredis.Limits
}

// open starts an embedded Redis with the content of a journal.
func open(tb testing.TB, journal []byte, limits embeddedredis.Limits) client {
	tb.Helper()
	c, err := tryOpen(tb, journal, limits)
	require.NoError(tb, err)
	return c
}

func tryOpen(tb testing.TB, journal []byte, limits embeddedredis.Limits) (client, error) {
	tb.Helper()
	file := filepath.Join(tb.TempDir(), "6379")
	require.NoError(tb, os.WriteFile(file, journal, 0o600))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(tb, err)
	s, err := embeddedredis.Start(l, file, slog.New(slog.DiscardHandler), embeddedredis.Options{Limits: limits})
	if err != nil {
		return client{}, err
	}
	c := redis.NewClient(&redis.Options{Addr: l.Addr().String(), Password: "any", ReadTimeout: patience, MaxRetries: -1})
	tb.Cleanup(func() {
		require.NoError(tb, c.Close())
		require.NoError(tb, s.Close())
	})
	return client{c, tb, file, limits}, nil
}

func empty(tb testing.TB) client {
	tb.Helper()
	return open(tb, nil, embeddedredis.Limits{})
}

func (c client) journal() []byte {
	data, err := os.ReadFile(c.file)
	require.NoError(c.tb, err)
	return data
}

// killed returns an embedded Redis with what a kill would leave.
func (c client) killed() client { return open(c.tb, c.journal(), c.limits) }

// do runs a command that must succeed, and returns its reply as text.
func (c client) do(command ...any) string {
	c.tb.Helper()
	reply, err := c.Do(c.tb.Context(), command...).Result()
	if err != redis.Nil { //nolint:errorlint // it is not wrapped
		require.NoError(c.tb, err)
	}
	return fmt.Sprint(reply)
}

func TestKeepsItsData(t *testing.T) {
	ctx, c := t.Context(), empty(t)

	require.NoError(t, c.Set(ctx, "text", "a\r\n\xff", 0).Err())
	require.NoError(t, c.Set(ctx, "short", "life", time.Hour).Err())
	require.NoError(t, c.HSet(ctx, "hash", "a", 1, "b", 2).Err())
	require.NoError(t, c.HDel(ctx, "hash", "a").Err())
	require.NoError(t, c.RPush(ctx, "list", "x", "y", "z").Err())
	require.NoError(t, c.BLPop(ctx, time.Second, "list").Err())
	require.NoError(t, c.ZAdd(ctx, "scores", redis.Z{Score: 1.5, Member: "m"}).Err())
	require.NoError(t, c.SAdd(ctx, "set", "one").Err())
	double := redis.NewScript(`return redis.call("SET", KEYS[1], ARGV[1] * 2)`)
	require.NoError(t, double.Run(ctx, c, []string{"scripted"}, 4).Err())
	require.NoError(t, double.Run(ctx, c, []string{"scripted"}, 21).Err(), "by its SHA-1")
	_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Incr(ctx, "counter")
		p.Incr(ctx, "counter")
		return nil
	})
	require.NoError(t, err)
	for i := range 99 {
		require.NoError(t, c.SAdd(ctx, "lots", i).Err())
	}
	require.NoError(t, c.SPopN(ctx, "lots", 30).Err())
	require.NoError(t, redis.NewScript(`return redis.call("SPOP", KEYS[1], 30)`).Run(ctx, c, []string{"lots"}).Err())
	_, err = c.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.SPopN(ctx, "lots", 10)
		p.SPopN(ctx, "lots", 10)
		return nil
	})
	require.NoError(t, err)
	left := c.SMembers(ctx, "lots").Val()
	require.Len(t, left, 19)
	err = c.Watch(ctx, func(tx *redis.Tx) error {
		require.NoError(t, c.Set(ctx, "watched", "theirs", 0).Err())
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, "watched", "mine", 0).Err() })
		return err
	}, "watched")
	require.ErrorIs(t, err, redis.TxFailedErr)

	// Of four events, the first is done, and the second is being processed.
	require.NoError(t, c.XGroupCreateMkStream(ctx, "events", "app", "0").Err())
	var ids []string
	for range 4 {
		ids = append(ids, c.XAdd(ctx, &redis.XAddArgs{Stream: "events", Values: []string{"data", "x"}}).Val())
	}
	read := func(c client, count int64) (ids []string) {
		args := &redis.XReadGroupArgs{Group: "app", Consumer: "one", Streams: []string{"events", ">"}, Count: count, Block: patience}
		for _, s := range c.XReadGroup(ctx, args).Val() {
			for _, m := range s.Messages {
				ids = append(ids, m.ID)
			}
		}
		return ids
	}
	require.Equal(t, ids[:2], read(c, 2))
	require.NoError(t, c.XAck(ctx, "events", "app", ids[0]).Err())

	check := func(c client) {
		t.Helper()
		for key, want := range map[string]string{"text": "a\r\n\xff", "scripted": "42", "counter": "2", "watched": "theirs", "short": "life"} {
			require.Equal(t, want, c.Get(ctx, key).Val(), key)
		}
		require.InDelta(t, time.Hour, c.TTL(ctx, "short").Val(), float64(time.Minute))
		require.Equal(t, map[string]string{"b": "2"}, c.HGetAll(ctx, "hash").Val())
		require.Equal(t, []string{"y", "z"}, c.LRange(ctx, "list", 0, -1).Val())
		require.Equal(t, []redis.Z{{Score: 1.5, Member: "m"}}, c.ZRangeWithScores(ctx, "scores", 0, -1).Val())
		require.Equal(t, []string{"one"}, c.SMembers(ctx, "set").Val())
		require.Equal(t, left, c.SMembers(ctx, "lots").Val())
		pending, err := c.XPendingExt(ctx, &redis.XPendingExtArgs{Stream: "events", Group: "app", Start: "-", End: "+", Count: 10}).Result()
		require.NoError(t, err)
		require.Len(t, pending, 1)
		require.Equal(t, ids[1], pending[0].ID)
		require.Equal(t, "one", pending[0].Consumer)
	}
	check(c)

	for range 2 {
		c = c.killed()
		check(c)
	}
	require.Equal(t, ids[2:], read(c, 10))

	// A reader gets an event that comes later.
	got := make(chan []string)
	go func() { got <- read(c, 1) }()
	id := c.XAdd(ctx, &redis.XAddArgs{Stream: "events", Values: []string{"data", "x"}}).Val()
	require.Equal(t, []string{id}, <-got)
}

// A client that waits for data gets it, and does not stop the others.
func TestWaitingClients(t *testing.T) {
	ctx, c := t.Context(), empty(t)
	for _, command := range [][]any{
		{"BLPOP", "list", 0}, {"BLMPOP", 0, 1, "list", "LEFT"}, {"BZPOPMIN", "scores", 0}, {"BZPOPMAX", "scores", 0},
		{"BZMPOP", 0, 1, "scores", "MIN"}, {"XREAD", "BLOCK", 0, "STREAMS", "events", "$"},
	} {
		done := make(chan error, 1)
		go func() {
			for range 3 {
				if err := c.Do(ctx, command...).Err(); err != nil {
					done <- err
					return
				}
			}
			done <- nil
		}()
		require.Eventually(t, func() bool {
			require.NoError(t, c.RPush(ctx, "list", "x").Err())
			require.NoError(t, c.ZAdd(ctx, "scores", redis.Z{Member: "x"}).Err())
			require.NoError(t, c.XAdd(ctx, &redis.XAddArgs{Stream: "events", Values: []string{"data", "x"}}).Err())
			select {
			case err := <-done:
				require.NoError(t, err)
				return true
			default:
				return false
			}
		}, patience, 5*time.Millisecond, "%v", command)
		require.NoError(t, c.Del(ctx, "list", "scores").Err())
	}
}

func TestReportsChangesOfKeys(t *testing.T) {
	ctx, c := t.Context(), empty(t)
	require.Contains(t, c.Info(ctx, "replication").Val(), "connected_slaves:0\r\n")
	sub := c.PSubscribe(ctx, "__keyspace@0__:*")
	_, err := sub.Receive(ctx) // the confirmation
	require.NoError(t, err)
	expect := func(events ...string) {
		t.Helper()
		for _, want := range events {
			message, err := sub.ReceiveTimeout(ctx, patience)
			require.NoError(t, err)
			m := message.(*redis.Message)
			require.Equal(t, "__keyspace@0__:"+want, m.Channel+" "+m.Payload)
		}
	}
	c.do("MSET", "a", 1, "b", 2)
	c.do("HSET", "hash", "a", 1)
	expect("a set", "b set", "hash hset")

	require.NoError(t, c.ConfigSet(ctx, "notify-keyspace-events", "Kg$xe").Err())
	c.do("HSET", "hash", "a", 2)
	c.do("SET", "a", 3, "NX")
	c.do("EVAL", `redis.call("SET", "c", 1); redis.call("DEL", "missing", "a")`, 0)
	c.do("PEXPIRE", "b", 1)
	expect("c set", "a del", "b expire", "b expired")
	require.NoError(t, sub.Close())
	eventually.True(t, func() bool { return c.PubSubNumPat(ctx).Val() == 0 }, "the subscription ends")
}

func TestScriptsAfterRestarts(t *testing.T) {
	ctx, c := t.Context(), empty(t)
	count := redis.NewScript(`return redis.call("INCR", "runs")`)
	for run := range 4 {
		require.Equal(t, int64(run+1), count.Run(ctx, c, nil).Val())
		c = c.killed()
	}
	require.Error(t, c.Eval(ctx, `redis.call("SET", "half", math.random(1e9)); redis.call("LPOP", "half"); redis.call("DEL", "half")`, nil).Err())
	require.Equal(t, "1", c.do("EXISTS", "half"))
	require.Equal(t, c.do("GET", "half"), c.killed().do("GET", "half"))
}

func TestSelectInTransactionAndScript(t *testing.T) {
	ctx, c := t.Context(), empty(t)
	conn := c.Conn()
	defer conn.Close()
	for _, command := range [][]any{
		{"MULTI"}, {"SET", "a", 0}, {"SELECT", 1}, {"SET", "a", 1}, {"EXEC"},
		{"EVAL", `redis.call("SELECT", 20); return redis.pcall("SET", "a", 20)`, 0}, {"SET", "b", 1}, {"SELECT", 0},
	} {
		require.NoError(t, conn.Do(ctx, command...).Err())
	}
	c = c.killed()
	for db, want := range map[int]string{0: "[0 <nil>]", 1: "[1 1]", 20: "[20 <nil>]"} {
		require.Equal(t, want, c.do("EVAL", `redis.call("SELECT", ARGV[1]); return redis.call("MGET", "a", "b")`, 0, db))
	}
}

func TestTransactionsThatDoNotRun(t *testing.T) {
	ctx, c := t.Context(), empty(t)
	conn := c.Conn()
	defer conn.Close()
	for _, end := range [][]string{{"DISCARD"}, {"NOSUCH", "EXEC"}, {"GET", "EXEC"}, {"XADD s", "EXEC"}} {
		var err error
		for _, command := range append([]string{"MULTI", "SET a 1"}, end...) {
			err = conn.Do(ctx, words(command)...).Err()
		}
		require.Equal(t, len(end) > 1, redis.HasErrorPrefix(err, "EXECABORT"), "%v: %v", end, err)
		require.Equal(t, "0", c.do("EXISTS", "a"))
	}
}

func TestCommandThatCrashesMiniredis(t *testing.T) {
	c := empty(t)
	require.ErrorContains(t, c.Eval(t.Context(), `return type`, nil).Err(), "cannot run this EVAL")
	require.Equal(t, "OK", c.do("SET", "a", 1))
}

func TestIncompleteJournal(t *testing.T) {
	c := empty(t)
	c.do("SET", "a", 1)
	first := len(c.journal())
	c.do("EVAL", `redis.call("SET", "a", 2); redis.call("SET", "b", 2)`, 0)
	whole := c.journal()
	for n := range whole {
		want := "[<nil> <nil> 3]"
		if n >= first {
			want = "[1 <nil> 3]"
		}
		// A power failure can leave zeros.
		c := open(t, append(whole[:n:n], make([]byte, n%2*100)...), embeddedredis.Limits{})
		c.do("SET", "c", 3)
		require.Equal(t, want, c.killed().do("MGET", "a", "b", "c"), "%d bytes", n)
	}
	for n := range first {
		damaged := []byte(string(whole))
		damaged[n] ^= 1
		_, err := tryOpen(t, damaged, embeddedredis.Limits{})
		require.ErrorContains(t, err, "move it away", "byte %d", n)
	}
}

// testdata/make-version1.sh has written the journals.
func TestJournalVersion1(t *testing.T) {
	ctx := t.Context()
	for run, want := range map[string]map[string]string{
		"first-run": {"HGETALL shop||cart": `map[data:"first" version:1]`, "HGET shop||gone data": "1"},
		"second-run": {
			"HGETALL shop||cart": `map[data:"second" version:2]`, "HGETALL shop||new": "map[data:2 version:1]", "EXISTS shop||gone shop||short": "0",
			"PFCOUNT visitors": "3", "SCARD lots": "3", "SINTERCARD 2 lots left": "3",
		},
	} {
		journal, err := os.ReadFile(filepath.Join("testdata", run))
		require.NoError(t, err)
		c := open(t, append(journal, "*5\r\n$3\r\nhal"...), embeddedredis.Limits{Data: 1})
		for range 2 {
			for command, reply := range want {
				require.Equal(t, reply, c.do(words(command)...), "%s: %s", run, command)
			}
			require.Equal(t, "me", c.do("GET", "lock||shop||door"))
			require.Positive(t, c.TTL(ctx, "lock||shop||door").Val())
			require.Equal(t, "[a b]", c.do("EVAL", `redis.call("SELECT", 3); return redis.call("LRANGE", "list", 0, -1)`, 0))
			groups := c.XInfoGroups(ctx, "orders").Val()
			require.Len(t, groups, 1)
			require.Equal(t, []int64{2, 1}, []int64{groups[0].Pending, groups[0].Lag})
			c = c.killed()
		}
	}
}

func words(command string) (all []any) {
	for word := range strings.FieldsSeq(command) {
		all = append(all, word)
	}
	return all
}

// exhausted is a listener whose first Accept fails.
type exhausted struct {
	net.Listener
	failed bool
}

func (l *exhausted) Accept() (net.Conn, error) {
	if !l.failed {
		l.failed = true
		return nil, syscall.EMFILE
	}
	return l.Listener.Accept()
}

func TestAcceptsAgainAfterAnError(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s, err := embeddedredis.Start(&exhausted{Listener: l}, filepath.Join(t.TempDir(), "6379"), slog.New(slog.DiscardHandler), embeddedredis.Options{})
	require.NoError(t, err)
	defer s.Close()
	c := redis.NewClient(&redis.Options{Addr: l.Addr().String(), ReadTimeout: patience, MaxRetries: -1})
	defer c.Close()
	require.NoError(t, c.Ping(t.Context()).Err())
}
