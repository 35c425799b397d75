package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// abandonedFor is the idle time of a restored pending event, with which any sidecar takes it at once.
const abandonedFor = 365 * 24 * time.Hour

// redisLoader fills a server. It uses only commands that managed servers allow.
type redisLoader struct {
	*redisServer
	names redisNames
	// streams has the IDs of the events that each stream has got, by its name in the target.
	streams map[streamKey][]eventID
	// pipelines has the commands that are yet to be sent to each database, and queued the size of their data in bytes.
	pipelines map[int]redis.Pipeliner
	queued    int
}

// maxQueued is the size at which the commands are sent. Each counts for at least minCommand bytes.
const (
	maxQueued  = 1 << 20
	minCommand = 1 << 10
)

// eventID is the time and the number of an event.
type eventID [2]uint64

func parseEventID(text string) (id eventID) {
	at, number, _ := strings.Cut(text, "-")
	id[0], _ = strconv.ParseUint(at, 10, 64) // Redis refuses an event with any other ID.
	id[1], _ = strconv.ParseUint(number, 10, 64)
	return id
}

func (id eventID) compare(other eventID) int {
	return cmp.Or(cmp.Compare(id[0], other[0]), cmp.Compare(id[1], other[1]))
}

func (id eventID) String() string { return fmt.Sprintf("%d-%d", id[0], id[1]) }

// restoreRedis empties a server first, unless others may share it.
func restoreRedis(ctx context.Context, options *redis.Options, records io.Reader, names redisNames, isShared bool) error {
	l := &redisLoader{redisServer: newRedisServer(options), names: names, streams: make(map[streamKey][]eventID), pipelines: make(map[int]redis.Pipeliner)}
	defer l.close()
	if !isShared {
		if err := l.db(0).FlushAll(ctx).Err(); err != nil {
			return err
		}
	}
	for in := json.NewDecoder(records); ; {
		var record redisRecord
		err := in.Decode(&record)
		if errors.Is(err, io.EOF) {
			return l.flush(ctx)
		}
		if err == nil {
			err = l.load(ctx, &record)
		}
		if err == nil && l.queued >= maxQueued {
			err = l.flush(ctx)
		}
		if err != nil {
			return err
		}
	}
}

func (l *redisLoader) queue(ctx context.Context, db, size int, command ...any) {
	if l.pipelines[db] == nil {
		l.pipelines[db] = l.db(db).Pipeline()
	}
	l.pipelines[db].Do(ctx, command...)
	l.queued += max(size, minCommand)
}

func (l *redisLoader) flush(ctx context.Context) error {
	l.queued = 0
	for _, pipeline := range l.pipelines {
		if _, err := pipeline.Exec(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (l *redisLoader) load(ctx context.Context, r *redisRecord) error {
	if r.Dump != nil {
		to := l.names.key(r.DB, string(r.Key))
		l.queue(ctx, to.db, len(r.Dump), "RESTORE", to.key, r.Expires, r.Dump, "REPLACE", "ABSTTL")
		return nil
	}
	to, broker := l.names.stream(r.DB, string(r.Key))
	if _, hasBegun := l.streams[to]; !hasBegun {
		l.streams[to] = nil
		l.queue(ctx, to.db, 0, "DEL", to.key)
	}
	for _, event := range r.Events {
		command := []any{"XADD", to.key, event.ID}
		size := 0
		for _, field := range broker.fields(event.Fields) {
			command = append(command, field)
			size += len(field)
		}
		l.queue(ctx, to.db, size, command...)
		l.streams[to] = append(l.streams[to], parseEventID(event.ID))
	}
	if r.Group == nil {
		return nil
	}
	return l.loadGroup(ctx, to, broker.group(r.Group.Name), r.Group)
}

// loadGroup gives the pending events to the consumer with the group's name, as a sidecar does when it ends.
func (l *redisLoader) loadGroup(ctx context.Context, to streamKey, name string, g *redisGroup) error {
	// The position is that of an event in the stream, so that no new event can get a lower ID.
	ids := l.streams[to]
	read, isThere := slices.BinarySearchFunc(ids, parseEventID(g.Delivered), eventID.compare)
	if isThere {
		read++
	}
	var position eventID
	if read > 0 {
		position = ids[read-1]
	}
	l.queue(ctx, to.db, 0, "XGROUP", "CREATE", to.key, name, position.String(), "MKSTREAM")
	for id, deliveries := range g.Pending {
		l.queue(ctx, to.db, 0, "XCLAIM", to.key, name, name, 0, id, "IDLE", abandonedFor.Milliseconds(), "RETRYCOUNT", deliveries, "FORCE", "JUSTID")
	}
	if err := l.flush(ctx); err != nil {
		return err
	}
	// Without this count, the group's lag is unknown, which autoscalers take for none. Redis 6 has neither.
	_ = l.db(to.db).Do(ctx, "XGROUP", "SETID", to.key, name, position.String(), "ENTRIESREAD", read).Err()
	return nil
}
