package embeddedredis

import (
	"bufio"
	"bytes"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// In these commands, a letter after % stands for a random key (k), stream (s), group (g), consumer (c),
// ID (i), small number (n) or time to live (t).
var (
	// These have the same reply in Redis 7.0 and later.
	comparableCommands = []string{
		"XADD %s %n-* f %n", "XADD %s %i f %n", "XADD %s %i f %n g %n", "XADD %s MAXLEN 6 %i f v", "XADD %s NOMKSTREAM MINID %n %i f v",
		"XDEL %s %i %i", "XTRIM %s MAXLEN %n", "XLEN %s", "XRANGE %s - +", "XRANGE %s (%i %n COUNT 2", "XREVRANGE %s (%i - COUNT 3",
		"XREAD COUNT 2 STREAMS %s %i", "XGROUP CREATE %s %g 0 MKSTREAM", "XGROUP CREATE %s %g 0 MKSTREAM", "XGROUP CREATE %s %g $",
		"XGROUP SETID %s %g %n", "XGROUP DELCONSUMER %s %g %c", "XREADGROUP GROUP %g %c COUNT %n STREAMS %s >",
		"XREADGROUP GROUP %g %c STREAMS %s >", "XREADGROUP GROUP %g %c COUNT 1 NOACK STREAMS %s >", "XREADGROUP GROUP %g %c COUNT 2 STREAMS %s %n",
		"XACK %s %g %i %i", "XPENDING %s %g", "XPENDING %s %g - + 100", "XPENDING %s %g (%i + 2 %c", "XPENDING %s %g IDLE 3600000 - + 9",
		"XCLAIM %s %g %c 0 %i %i %i", "XCLAIM %s %g %c 0 %i %i IDLE 7200000 JUSTID", "XCLAIM %s %g %c 3600000 %i %i %i",
		"XCLAIM %s %g %c 0 %i %i FORCE RETRYCOUNT %n", "XAUTOCLAIM %s %g %c 0 %i COUNT 2", "XAUTOCLAIM %s %g %c 3600000 - JUSTID",
		"SET %k %n", "SET %k %n NX PX %t", "SET %k %n KEEPTTL", "GETSET %k %n", "INCR %k", "GET %k", "DEL %k", "TYPE %k", "PEXPIRE %k %t",
		"PERSIST %k", "RENAME %k %k", "COPY %k %k", "MOVE %k 1", "HSET %k %c %n", "HDEL %k %c", "RPUSH %k %n", "LPOP %k", "SADD %k %n",
		"ZADD %k %n %c", "PFADD visitors %n", "PFCOUNT visitors", "DBSIZE",
		`EVAL redis.call('SET',KEYS[1],1);redis.call('XADD',KEYS[2],ARGV[1],'f','v');return(redis.call('INCR',KEYS[1])) 2 %k %s %i`,
	}
	// These depend on time or chance, or need a newer Redis.
	otherCommands = []string{
		"XADD %s * f v", "XAUTOCLAIM %s %g %c %n 0", "XCLAIM %s %g %c %n %i IDLE %n", "XACKDEL %s %g ACKED IDS 1 %i", "XGROUP DESTROY %s %g",
		"XACKDEL %s %g DELREF IDS 2 %i %i", "XGROUP CREATECONSUMER %s %g %c", "FLUSHDB",
		"SET %k %n PX %n%n", "PEXPIRE %k %n%n GT", "PEXPIRE %k %n%n", "SADD %k %n %n %n", "SPOP %k", "SPOP %k 2", "BLPOP %k 0", "SWAPDB 0 1",
		"COPY %k %k DB 1", "HEXPIRE %k 1 FIELDS 1 %c", "PFMERGE %k visitors", "EVAL redis.call('SET',KEYS[1],math.random(99)) 1 %k",
	}
	placeholder = regexp.MustCompile(`%\w`)
)

func randomCommand(r *rand.Rand, templates []string) []string {
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	return strings.Fields(placeholder.ReplaceAllStringFunc(pick(templates...), func(p string) string {
		return map[string]string{
			"%k": pick("a", "b", "c", "a", "b", "c", "a", "b", "c", "s"), "%s": pick("s", "s", "s", "t", "t", "a"), "%g": pick("g", "g", "h"), "%c": pick("x", "y"),
			"%i": fmt.Sprintf("%d-%d", r.IntN(9)+1, r.IntN(2)), "%n": strconv.Itoa(r.IntN(9) + 1), "%t": pick("3600000", "7200000"),
		}[p]
	}))
}

// commandAt starts again and again with a stream that has pending entries, because random commands
// seldom get that far.
func commandAt(step int, r *rand.Rand, templates []string) []string {
	start := []string{
		"FLUSHALL", "XADD s 1 f v", "XADD s 2-1 f v", "XADD s 3 f v", "XADD s 3-1 f v", "XADD s 4 f v", "XADD s 5-1 f v", "XADD s 6 f v",
		"XGROUP CREATE s g 0", "XGROUP CREATE s h 0", "XREADGROUP GROUP g x COUNT 3 STREAMS s >", "XREADGROUP GROUP g y COUNT 3 STREAMS s >",
		"XREADGROUP GROUP h x COUNT %n STREAMS s >", "XDEL s %i %i",
	}
	if step %= 60; step < len(start) {
		templates = start[step : step+1]
	}
	return randomCommand(r, templates)
}

func open(tb testing.TB) *database {
	tb.Helper()
	d, err := newDatabase(Limits{Data: defaultData, History: defaultHistory})
	require.NoError(tb, err)
	tb.Cleanup(d.close)
	return d
}

// saved is a database with its journal, and a clock that the test sets.
type saved struct {
	*database
	journal journal
}

func (s *saved) do(now int64, command ...string) string {
	s.setTime(now)
	s.expire()
	reply := s.run(new(caller), command)
	s.journal.add(record{s.now, s.changes})
	s.changes, s.events = nil, nil
	return reply
}

// restart loads the journal, or a snapshot, into a new database.
func (s *saved) restart(t *testing.T, compact bool) {
	t.Helper()
	if compact {
		s.journal = journal{}
		s.snapshot(s.journal.add)
	}
	s.database = open(t)
	_, err := readJournal(bufio.NewReader(bytes.NewReader(s.journal.unsaved)), s.replay)
	require.NoError(t, err)
}

// dump returns all that clients can see of two databases, and the sums of the sizes.
func (s *saved) dump(now int64) (all []string) {
	s.do(now, "PING")
	for db := range 2 {
		ask := func(command ...string) string { return s.run(&caller{db: db}, command) }
		keys, _ := decode(ask("KEYS", "*")).([]any)
		for _, key := range keys {
			for _, command := range []string{
				"PTTL ?", "GET ?", "HGETALL ?", "HPTTL ? FIELDS 2 x y", "LRANGE ? 0 -1", "SMEMBERS ?", "ZRANGE ? 0 -1 WITHSCORES",
				"XRANGE ? - +", "XINFO STREAM ?", "XINFO GROUPS ?", "XPENDING ? g - + 999", "XPENDING ? h - + 999", "XPENDING ? g",
			} {
				command = strings.Replace(command, "?", key.(string), 1)
				all = append(all, fmt.Sprintf("%d %s: %q", db, command, ask(strings.Fields(command)...)))
			}
		}
	}
	return append(all, fmt.Sprint("bytes of streams: ", s.streamSize))
}

func TestRestartChangesNothing(t *testing.T) {
	templates := slices.Concat(comparableCommands, otherCommands)
	for seed := range uint64(10) {
		r, s, now := rand.New(rand.NewPCG(seed, 0)), saved{database: open(t)}, int64(1_800_000_000_000)
		for step := range 600 {
			now += r.Int64N(20)
			s.do(now, commandAt(step, r, templates)...)
			if r.IntN(30) == 0 {
				before := s.dump(now)
				s.restart(t, r.IntN(2) == 0)
				require.Equal(t, before, s.dump(now), "seed %d, step %d", seed, step)
			}
		}
	}
}

func TestExpiry(t *testing.T) {
	s := saved{database: open(t)}
	s.do(1000, "SET", "a", "1", "PX", "100")
	s.do(1000, "XADD", "s", "*", "f", "v")
	s.do(1000, "PEXPIRE", "s", "150")
	s.do(1040, "INCR", "a")
	s.do(1050, "RENAME", "a", "b")
	s.restart(t, false)
	require.Equal(t, ":1\r\n", s.do(1099, "PTTL", "b"))
	require.Equal(t, ":0\r\n", s.do(1100, "EXISTS", "b"))
	s.do(1000, "SET", "b", "again", "NX") // the clock was set back
	s.restart(t, false)
	require.Equal(t, "again", decode(s.do(1149, "GET", "b")))
	require.Equal(t, ":1\r\n", s.do(1149, "XLEN", "s"))
	require.Equal(t, ":0\r\n", s.do(1150, "XLEN", "s"))
}

func TestIdleTimes(t *testing.T) {
	s := saved{database: open(t)}
	for i, command := range []string{"XADD s 1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g x STREAMS s >", "XCLAIM s g y 0 1 IDLE 500"} {
		s.do(int64(1000*(i+1)), strings.Fields(command)...)
	}
	s.do(5000, "XREADGROUP", "GROUP", "g", "y", "STREAMS", "s", ">") // without a result
	for _, compact := range []bool{false, true} {
		s.restart(t, compact)
		require.Equal(t, "[[1-0 y 1500 2]]", fmt.Sprint(decode(s.do(5000, "XPENDING", "s", "g", "-", "+", "9"))))
		require.Equal(t, "[[name x pending 0 idle 2000 inactive 2000] [name y pending 1 idle 0 inactive 1000]]",
			fmt.Sprint(decode(s.do(5000, "XINFO", "CONSUMERS", "s", "g"))))
	}
}

func TestRepliesAsRedis(t *testing.T) {
	server := redis.NewClient(&redis.Options{Addr: servers.Redis(t), Protocol: 2, ReadTimeout: time.Minute})
	defer server.Close()
	for seed := range uint64(10) {
		r, s := rand.New(rand.NewPCG(seed, 1)), saved{database: open(t)}
		for step := range 600 {
			command := commandAt(step, r, comparableCommands)
			args := make([]any, len(command))
			for i, word := range command {
				args[i] = word
			}
			want, err := server.Do(t.Context(), args...).Result()
			reply := s.do(time.Now().UnixMilli(), command...)
			require.Equal(t, err != nil, isError(reply) || isNull(reply), "seed %d, step %d: %v: %v, %q", seed, step, command, err, reply)
			require.Equal(t, withoutIdleTimes(command, want), withoutIdleTimes(command, decode(reply)), "seed %d, step %d: %v", seed, step, command)
			if r.IntN(50) == 0 {
				s.restart(t, r.IntN(2) == 0)
			}
		}
	}
}

func withoutIdleTimes(command []string, reply any) string {
	if rows, isList := reply.([]any); isList && command[0] == "XPENDING" && len(command) > 3 {
		for _, row := range rows {
			row.([]any)[2] = 0
		}
	}
	return fmt.Sprint(reply)
}

func FuzzStreamCommands(f *testing.F) {
	r := rand.New(rand.NewPCG(0, 0))
	for _, template := range slices.Concat(comparableCommands, otherCommands) {
		f.Add(strings.Join(randomCommand(r, []string{template}), " "))
	}
	f.Fuzz(func(t *testing.T, text string) {
		command := strings.Split(text, " ")
		if _, found := streamCommands[command[0]]; !found {
			return
		}
		s := saved{database: open(t)}
		for _, c := range []string{"XADD s 1 f v", "XADD s 2 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g x COUNT 1 STREAMS s >", "SET a 1"} {
			s.do(5, strings.Fields(c)...)
		}
		waitOf(command)
		s.do(9, command...)
		before := s.dump(9)
		s.restart(t, false)
		require.Equal(t, before, s.dump(9))
	})
}

func FuzzJournal(f *testing.F) {
	one := appendRecord(nil, record{1, []change{{2, []string{"SET", "a", ""}}}})
	f.Add(append([]byte(journalHeader), one...))
	f.Add(one[recordHeader:])
	f.Add([]byte("*3\r\n$1\r\n1\r\n$1\r\n0\r\n$4\r\nPING\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		size, _ := readJournal(bufio.NewReader(bytes.NewReader(data)), func(record) {})
		require.LessOrEqual(t, size, int64(len(data)))
		if r, err := parseRecord(data); err == nil {
			again, err := parseRecord(appendRecord(nil, r)[recordHeader:])
			require.NoError(t, err)
			require.Equal(t, r, again)
		}
		if words, err := readEntry(bufio.NewReader(bytes.NewReader(data))); err == nil {
			require.GreaterOrEqual(t, len(words), 3)
		}
	})
}

// BenchmarkMuchData compares this package with miniredis alone, with 100,000 pending entries and 10,000 keys.
func BenchmarkMuchData(b *testing.B) {
	for _, alone := range []bool{false, true} {
		d := open(b)
		d.setTime(1)
		do := func(command string) {
			if alone {
				d.ask(0, strings.Fields(command)...)
			} else {
				d.run(new(caller), strings.Fields(command))
				d.changes, d.events = nil, nil
			}
		}
		for i := range 100_000 {
			do(fmt.Sprintf("XADD s %d f v", i+1))
			do(fmt.Sprintf("SET %d v EX 1000000", i/10))
		}
		do("XGROUP CREATE s g 0")
		do("XREADGROUP GROUP g x STREAMS s >")
		for _, command := range []string{
			"XPENDING s g 90000 + 10", "XPENDING s g IDLE 9999999 - + 10", "XAUTOCLAIM s g x 0 0 COUNT 10", "XCLAIM s g x 0 50000-0 JUSTID", "GET 1",
		} {
			b.Run(fmt.Sprintf("miniredis=%t/%s", alone, command), func(b *testing.B) {
				d.mini.ClockTTL(alone && command == "GET 1")
				for b.Loop() {
					d.setTime(d.now + 1)
					do(command)
				}
			})
		}
	}
}
