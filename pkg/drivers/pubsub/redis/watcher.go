package redis

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dapr/kit/logger"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

const (
	// maxWatches is how many hash slots of a sharded Redis can be watched, each on its own connection.
	maxWatches = 8
	// longestRound is how long one XREAD waits. It is also how long its response can be late before the connection
	// counts as lost.
	longestRound = 5 * time.Second
)

// watcher tells idle sessions when their streams grow. One blocking XREAD, a round, names all their streams. Unlike
// XREADGROUP it takes no event, so nothing is lost with its response, and a session can leave at any time. It also shows the
// events that other instances take.
//
// A round cannot be interrupted without admin commands, so a session that becomes idle joins the next one. On a sharded
// Redis, a command can name only one hash slot, so each hash tag has its own rounds.
type watcher struct {
	client  *redisclient.Client
	log     logger.Logger
	running sync.WaitGroup

	mu       sync.Mutex
	sleepers map[*sleeper]bool // true for those in a current round
	watches  map[string]*watch // by tag
	sharded  bool
	// stopped says that no round begins any more.
	stopped bool
}

// watch is the room of a tag. It stays for a while without sleepers, or the topics that never get an event would take all.
type watch struct {
	running bool
	// changed is when a sleeper last came or was woken.
	changed time.Time
}

// sleeper is an idle session.
type sleeper struct {
	topic string
	// after is an ID up to which the group has read all events.
	after string
	// woken is closed when the session must read again.
	woken chan struct{}
}

func newWatcher(client *redisclient.Client, log logger.Logger) *watcher {
	_, sharded := client.UniversalClient.(*redis.ClusterClient)
	return &watcher{client: client, log: log, sharded: sharded, sleepers: make(map[*sleeper]bool), watches: make(map[string]*watch)}
}

// tag returns what the topics of one round have in common. The caller holds the lock.
func (w *watcher) tag(topic string) string {
	if !w.sharded {
		return ""
	}
	_, rest, _ := strings.Cut(topic, "{")
	tag, _, closed := strings.Cut(rest, "}")
	if !closed || tag == "" {
		return topic
	}
	return tag
}

// hasRoom reports whether a sleeper of the topic would join a round.
func (w *watcher) hasRoom(topic string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.admits(w.tag(topic))
}

func (w *watcher) admits(tag string) bool {
	maps.DeleteFunc(w.watches, func(_ string, other *watch) bool { return !other.running && time.Since(other.changed) > longestSleep })
	hasRoom := w.watches[tag] != nil || len(w.watches) < maxWatches
	return hasRoom && !w.stopped
}

func (w *watcher) isStopped() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopped
}

// add returns a sleeper that the caller must remove, or nil if there is no room.
func (w *watcher) add(topic, after string) *sleeper {
	w.mu.Lock()
	defer w.mu.Unlock()
	tag := w.tag(topic)
	if !w.admits(tag) {
		return nil
	}
	s := &sleeper{topic: topic, after: after, woken: make(chan struct{})}
	w.sleepers[s] = false
	if w.watches[tag] == nil || !w.watches[tag].running {
		w.running.Go(func() { w.run(tag) })
	}
	w.watches[tag] = &watch{running: true, changed: time.Now()}
	return s
}

func (w *watcher) remove(s *sleeper) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.sleepers, s)
}

// joining reports whether the sleeper waits for its first round. Until then, its session must read by itself.
func (w *watcher) joining(s *sleeper) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	inRound, asleep := w.sleepers[s]
	return asleep && !inRound
}

// run makes rounds until the tag has no sleepers.
func (w *watcher) run(tag string) {
	for {
		members, block := w.begin(tag)
		if len(members) == 0 {
			return
		}
		grown, err := w.await(members, block)
		w.finish(tag, members, grown, err)
	}
}

// begin returns the sleepers of the next round, and its length. Rounds are short after a change, because other
// sessions often follow, and then double.
func (w *watcher) begin(tag string) (members []*sleeper, block time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for s := range w.sleepers {
		if w.tag(s.topic) == tag {
			w.sleepers[s] = true
			members = append(members, s)
		}
	}
	if len(members) == 0 {
		w.watches[tag].running = false
		if w.sharded && tag == "" { // it is from before the first CROSSSLOT
			delete(w.watches, tag)
		}
		return nil, 0
	}
	return members, min(max(time.Since(w.watches[tag].changed), readWait), longestRound)
}

// await returns the topics that have later events than their sleepers know.
func (w *watcher) await(members []*sleeper, block time.Duration) (grown map[string]bool, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), block+longestRound)
	defer cancel()
	after := make(map[string]string, len(members))
	for _, s := range members {
		other, repeated := after[s.topic]
		if !repeated || position(s.after).Compare(position(other)) < 0 {
			after[s.topic] = s.after
		}
	}
	topics := slices.Collect(maps.Keys(after))
	args := &redis.XReadArgs{Streams: slices.Clone(topics), Count: 1, Block: block}
	for _, topic := range topics {
		args.Streams = append(args.Streams, after[topic])
	}
	server, err := w.client.Primary(ctx, topics[0])
	if err != nil {
		return nil, err
	}
	streams, err := server.XRead(ctx, args).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	grown = make(map[string]bool, len(streams))
	for _, stream := range streams {
		grown[stream.Stream] = len(stream.Messages) > 0
	}
	return grown, nil
}

// finish wakes the sleepers whose streams have grown. After an error it wakes all of the round, whose own reads then
// show whether the error concerns them.
func (w *watcher) finish(tag string, members []*sleeper, grown map[string]bool, err error) {
	w.stopIfForbidden(err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if redis.HasErrorPrefix(err, "CROSSSLOT") && !w.sharded { // a proxy hides the shards
		w.sharded = true
		members = slices.Collect(maps.Keys(w.sleepers)) // all have another tag now
	}
	for _, s := range members {
		_, asleep := w.sleepers[s]
		due := err != nil || grown[s.topic]
		if asleep && due {
			delete(w.sleepers, s)
			close(s.woken)
			w.watches[tag].changed = time.Now()
		}
	}
}

// stopIfForbidden leaves the sessions to poll if the error says that the account lacks a command for watching.
func (w *watcher) stopIfForbidden(err error) {
	if !redis.IsPermissionError(err) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped {
		w.log.Warnf("idle subscriptions poll every %s: allow the account the commands XREAD and XREVRANGE (%v)", readWait, err)
	}
	w.stopped = true
}

// close waits for the rounds, which fail once the client is closed.
func (w *watcher) close() {
	w.mu.Lock()
	w.stopped = true
	w.mu.Unlock()
	w.running.Wait()
}
