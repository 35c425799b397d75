package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
)

const (
	// pauseLimit is how long Redis stays paused after a backup's last sign of life.
	pauseLimit = 5 * time.Second
	// eventsPerRecord and keysPerRequest are the sizes of batches.
	eventsPerRecord = 100
	keysPerRequest  = 1000
)

// A redisRecord is a line of backupapi.RedisPart. It has events of a stream, one of its groups, or a key of another type.
// The events of a stream are in order, and precede its groups.
type redisRecord struct {
	DB     int          `json:"db,omitempty"`
	Key    []byte       `json:"key"`
	Events []redisEvent `json:"events,omitempty"`
	Group  *redisGroup  `json:"group,omitempty"`
	// Dump is the result of DUMP. Expires is in Unix milliseconds, or 0.
	Dump    []byte `json:"dump,omitempty"`
	Expires int64  `json:"expires,omitempty"`
}

type redisEvent struct {
	ID string `json:"id"`
	// Fields has names and values in turn.
	Fields [][]byte `json:"fields"`
}

type redisGroup struct {
	Name string `json:"name"`
	// Delivered is the ID of the last event that the group has got.
	Delivered string `json:"delivered"`
	// Pending has the number of deliveries of each event that it has not acknowledged, by the event's ID.
	Pending map[string]int64 `json:"pending,omitempty"`
}

// redisServer has a client for each of a server's databases.
type redisServer struct {
	options *redis.Options
	clients map[int]*redis.Client
}

func newRedisServer(options *redis.Options) *redisServer {
	return &redisServer{options: options, clients: make(map[int]*redis.Client)}
}

func (s *redisServer) db(number int) *redis.Client {
	if s.clients[number] == nil {
		options := *s.options
		options.DB = number
		options.Protocol = 2
		options.MaxRetries = -1 // A repeated XADD would fail, and hide the first error.
		options.ReadTimeout = time.Minute
		s.clients[number] = redis.NewClient(&options)
	}
	return s.clients[number]
}

func (s *redisServer) close() {
	for _, client := range s.clients {
		_ = client.Close() // All responses have arrived.
	}
}

// redisSaver copies a bundled Redis.
type redisSaver struct {
	*redisServer
	w   *backupapi.Writer
	out *json.Encoder
	// copied has the ID of the last event that the backup has of each stream.
	copied map[streamKey]string
	// grouped has the streams whose groups it has, because a scan can return a key twice.
	grouped map[streamKey]bool
	// renewed is when the pause was last extended. It is zero outside the pause.
	renewed time.Time
}

type streamKey struct {
	db  int
	key string
}

// saveRedis copies the server as it is at one moment, for which it pauses all writes. It calls before just before that
// pause, and during at its beginning.
//
// A stream only grows at its end, so most events are copied in advance. One that is trimmed after that has been handled,
// and its group's position says so. The pause therefore lasts only for the newest events, the positions and the other keys.
func saveRedis(ctx context.Context, options *redis.Options, w *backupapi.Writer, before, during func(context.Context) error) error {
	part, err := w.Add(backupapi.RedisPart)
	if err != nil {
		return err
	}
	s := &redisSaver{
		redisServer: newRedisServer(options), w: w, out: json.NewEncoder(part),
		copied: make(map[streamKey]string), grouped: make(map[streamKey]bool),
	}
	defer s.close()
	for range 2 { // The second pass has what was published during the first.
		if err := s.eachBatch(ctx, "stream", s.copyStreams); err != nil {
			return fmt.Errorf("read Redis: %w", err)
		}
	}
	if err := before(ctx); err != nil {
		return err
	}
	// If this fails, the pause ends by itself.
	defer s.db(0).Do(context.WithoutCancel(ctx), "CLIENT", "UNPAUSE")
	if err := s.pause(ctx); err != nil {
		return fmt.Errorf("pause Redis: %w", err)
	}
	limited, cancel := context.WithTimeout(ctx, pauseLimit)
	defer cancel()
	if err := during(limited); err != nil {
		return err
	}
	if err := s.eachBatch(ctx, "", s.copyKeys); err != nil {
		return fmt.Errorf("read Redis: %w", err)
	}
	return s.keepPaused(ctx)
}

func (s *redisSaver) pause(ctx context.Context) error {
	asked := time.Now()
	err := s.db(0).Do(ctx, "CLIENT", "PAUSE", pauseLimit.Milliseconds(), "WRITE").Err()
	if err == nil && !s.renewed.IsZero() && time.Since(s.renewed) >= pauseLimit {
		err = fmt.Errorf("a step has taken more than %s, so Redis may have changed meanwhile: back up again", pauseLimit)
	}
	s.renewed = asked
	return err
}

// keepPaused extends a pause in time, and fails if that may have ended.
func (s *redisSaver) keepPaused(ctx context.Context) error {
	if s.renewed.IsZero() || time.Since(s.renewed) < pauseLimit/5 {
		return nil
	}
	return s.pause(ctx)
}

// eachBatch passes all keys of a type to visit, or those of all types. A key can come twice.
func (s *redisSaver) eachBatch(ctx context.Context, keyType string, visit func(ctx context.Context, db int, keys []string) error) error {
	info, err := s.db(0).InfoMap(ctx, "keyspace").Result()
	if err != nil {
		return err
	}
	for name := range info["Keyspace"] {
		db, err := strconv.Atoi(strings.TrimPrefix(name, "db"))
		if err != nil {
			return err
		}
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			var keys []string
			if keys, cursor, err = s.db(db).ScanType(ctx, cursor, "", keysPerRequest, keyType).Result(); err != nil {
				return err
			}
			if err := errors.Join(s.keepPaused(ctx), visit(ctx, db, keys)); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyStreams copies the events that the backup lacks, up to the last one that each stream has now.
func (s *redisSaver) copyStreams(ctx context.Context, db int, keys []string) error {
	for _, key := range keys {
		newest, err := s.db(db).XRevRangeN(ctx, key, "+", "-", 1).Result()
		if err != nil {
			return err
		}
		stream := streamKey{db, key}
		for more := len(newest) > 0; more && s.copied[stream] != newest[0].ID; {
			if more, err = s.copyEvents(ctx, stream, newest[0].ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyEvents copies one batch, and reports whether there was one.
func (s *redisSaver) copyEvents(ctx context.Context, stream streamKey, last string) (bool, error) {
	first := "-"
	if after, exists := s.copied[stream]; exists {
		first = "(" + after
	}
	// The library's own form of an event loses the order of the fields.
	entries, err := s.db(stream.db).Do(ctx, "XRANGE", stream.key, first, last, "COUNT", eventsPerRecord).Slice()
	if err != nil || len(entries) == 0 {
		return false, err
	}
	record := redisRecord{DB: stream.db, Key: []byte(stream.key)}
	for _, entry := range entries {
		parts := entry.([]any)
		event := redisEvent{ID: parts[0].(string)}
		for _, field := range parts[1].([]any) {
			event.Fields = append(event.Fields, []byte(field.(string)))
		}
		record.Events = append(record.Events, event)
		s.copied[stream] = event.ID
	}
	s.w.Events += len(entries)
	return true, errors.Join(s.out.Encode(record), s.keepPaused(ctx))
}

// copyKeys copies the rest of each stream with its groups, and each other key as a whole.
func (s *redisSaver) copyKeys(ctx context.Context, db int, keys []string) error {
	types, err := s.db(db).Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, key := range keys {
			p.Type(ctx, key)
		}
		return nil
	})
	if err != nil {
		return err
	}
	var streams, others []string
	for i, key := range keys {
		switch {
		case types[i].(*redis.StatusCmd).Val() == "stream":
			streams = append(streams, key)
		case !strings.HasPrefix(key, "lock||"): // Whoever holds a lock has ended before a restore.
			others = append(others, key)
		}
	}
	if err := s.copyStreams(ctx, db, streams); err != nil {
		return err
	}
	for _, key := range streams {
		if err := s.copyGroups(ctx, db, key); err != nil {
			return err
		}
	}
	return s.copyOthers(ctx, db, others)
}

func (s *redisSaver) copyGroups(ctx context.Context, db int, key string) error {
	if s.grouped[streamKey{db, key}] {
		return nil
	}
	s.grouped[streamKey{db, key}] = true
	groups, err := s.db(db).XInfoGroups(ctx, key).Result()
	if err != nil {
		return err
	}
	for _, g := range groups {
		group := &redisGroup{Name: g.Name, Delivered: g.LastDeliveredID, Pending: make(map[string]int64)}
		for start, more := "-", g.Pending > 0; more; {
			page, err := s.db(db).XPendingExt(ctx, &redis.XPendingExtArgs{Stream: key, Group: g.Name, Start: start, End: "+", Count: keysPerRequest}).Result()
			if err := errors.Join(err, s.keepPaused(ctx)); err != nil {
				return err
			}
			for _, pending := range page {
				group.Pending[pending.ID] = pending.RetryCount
				start = "(" + pending.ID
			}
			more = len(page) == keysPerRequest
		}
		if err := s.out.Encode(redisRecord{DB: db, Key: []byte(key), Group: group}); err != nil {
			return err
		}
	}
	return s.keepPaused(ctx)
}

func (s *redisSaver) copyOthers(ctx context.Context, db int, keys []string) error {
	results, _ := s.db(db).Pipelined(ctx, func(p redis.Pipeliner) error { // Each result has its own error.
		for _, key := range keys {
			p.PTTL(ctx, key)
			p.Dump(ctx, key)
		}
		return nil
	})
	for i, key := range keys {
		left, leftErr := results[2*i].(*redis.DurationCmd).Result()
		dump, dumpErr := results[2*i+1].(*redis.StringCmd).Bytes()
		if errors.Is(dumpErr, redis.Nil) { // It has just expired.
			continue
		}
		record := redisRecord{DB: db, Key: []byte(key), Dump: dump}
		if left >= 0 {
			record.Expires = time.Now().Add(left).UnixMilli()
		}
		if err := errors.Join(leftErr, dumpErr, s.out.Encode(record)); err != nil {
			return err
		}
	}
	return nil
}
