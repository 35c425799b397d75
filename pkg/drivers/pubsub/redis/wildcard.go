package redis

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Redis has no wildcards for streams. A subscription to "orders.*" searches for the streams that match, and reads each
// from its start, so publishers need not know of it. It also reads the stream "orders.*" itself, as Dapr does.

const (
	// searchInterval is the shortest pause between two searches for new streams.
	searchInterval = time.Second
	// searchRest is how many times as long as a search the pause is at least, because a search visits all keys.
	searchRest = 20
	// maxWildcardTopics is how many streams one subscription reads.
	maxWildcardTopics = 1000
)

// groupSeparator is in no topic.
const groupSeparator = "||"

// groupIn returns the group with which a subscription reads one of its streams. A wildcard needs groups of its own, because
// the app's subscription to the topic itself gets each event too.
func groupIn(stream string, s broker.Subscriber) broker.Subscriber {
	if stream == s.Topic {
		return s
	}
	return broker.Subscriber{Topic: stream, Consumer: s.Consumer + groupSeparator + s.Topic}
}

func isWildcardGroup(name string) bool {
	_, pattern, found := strings.Cut(name, groupSeparator)
	return found && topicapi.HasWildcard(pattern)
}

var escapeGlob = strings.NewReplacer(`\`, `\\`, "[", `\[`, "?", `\?`)

// streamsOf returns the streams of a subscription: first that with the topic's own name, which may not exist, and then those
// that its wildcard matches.
func (d *driver) streamsOf(ctx context.Context, topic string) ([]string, error) {
	if !topicapi.HasWildcard(topic) {
		return []string{topic}, nil
	}
	start := topic[:strings.IndexAny(topic, "*>")]
	found, err := streams(ctx, d.client, escapeGlob.Replace(start)+"*")
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(found, func(name string, _ bool) bool { return name == topic || !topicapi.Matches(topic, name) })
	return append([]string{topic}, slices.Sorted(maps.Keys(found))...), nil
}

// receiveWildcard is Receive for a topic with a wildcard.
func (d *driver) receiveWildcard(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (iter.Seq2[*broker.Delivery, error], func(), error) {
	if ordered {
		return nil, nil, errors.New("Redis keeps no order between the topics of a wildcard: remove orderedBy, or publish the events to one topic")
	}
	subscriber := broker.Subscriber{Topic: req.Topic, Consumer: d.consumerID}
	return d.readMatching(ctx, req.Topic, func(ctx context.Context, stream string, _ bool) (iter.Seq2[*broker.Delivery, error], func(), error) {
		one := req
		one.Topic = stream
		s, err := d.newSession(ctx, one, groupIn(stream, subscriber).Consumer)
		if err != nil {
			return nil, nil, err
		}
		events, end := s.start(ctx, false)
		return events, end, nil
	})
}

// wildcardTail is the tail of a topic with a wildcard.
type wildcardTail struct {
	driver *driver
	req    contrib.SubscribeRequest
	// tails keep their positions from one Receive to the next.
	tails map[string]*tail
	// hasBegun says that a Receive has succeeded.
	hasBegun bool
}

// Receive implements broker.Tail.
func (w *wildcardTail) Receive(ctx context.Context) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	hadBegun := w.hasBegun
	events, end, err = w.driver.readMatching(ctx, w.req.Topic, func(ctx context.Context, stream string, isNew bool) (iter.Seq2[*broker.Delivery, error], func(), error) {
		return w.receiveFrom(ctx, stream, isNew || hadBegun)
	})
	w.hasBegun = hadBegun || err == nil
	return events, end, err
}

// receiveFrom reads one stream. If that is younger than the subscription, all its events are new.
func (w *wildcardTail) receiveFrom(ctx context.Context, stream string, isYounger bool) (iter.Seq2[*broker.Delivery, error], func(), error) {
	t := w.tails[stream]
	if t == nil {
		t = &tail{driver: w.driver, req: w.req}
		t.req.Topic = stream
		if isYounger {
			t.after = "0-0"
		}
		w.tails[stream] = t
	}
	events, end, err := t.Receive(ctx)
	return func(yield func(*broker.Delivery, error) bool) {
		passed := t.after
		for event, err := range events {
			if !yield(event, err) {
				t.after = passed // readMatching stops only for an event that it could not pass on.
				return
			}
			passed = t.after
		}
	}, end, err
}

// streamReader begins to read a stream until ctx ends. isNew says that the first search has not found the stream.
type streamReader func(ctx context.Context, stream string, isNew bool) (events iter.Seq2[*broker.Delivery, error], end func(), err error)

// fanIn joins the events of the streams that a wildcard matches.
type fanIn struct {
	driver  *driver
	pattern string
	read    streamReader
	// ends has an entry for each stream that is being read. Only the search uses it, until running is done.
	ends       map[string]func()
	deliveries chan *broker.Delivery
	failed     chan error
	running    sync.WaitGroup
	warnOnce   sync.Once
}

// readMatching reads the streams that a pattern matches, also those that appear later. A failure of one ends all.
func (d *driver) readMatching(ctx context.Context, pattern string, read streamReader) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	ctx, stop := context.WithCancel(ctx)
	f := &fanIn{driver: d, pattern: pattern, read: read, ends: make(map[string]func()), deliveries: make(chan *broker.Delivery), failed: make(chan error, 1)}
	end = func() {
		stop()
		f.running.Wait()
		var ending sync.WaitGroup
		for _, endOne := range f.ends {
			ending.Go(endOne)
		}
		ending.Wait()
	}
	pause, err := f.search(ctx, false)
	if err != nil {
		end()
		return nil, nil, err
	}
	f.running.Go(func() { f.keepSearching(ctx, pause) })
	return broker.Channel(ctx, f.deliveries, f.failed), end, nil
}

func (f *fanIn) keepSearching(ctx context.Context, pause time.Duration) {
	var err error
	for err == nil && backoff.Sleep(ctx, pause) {
		pause, err = f.search(ctx, true)
	}
	f.fail(ctx, err)
}

// search begins to read the streams that are not read yet, and returns the pause before the next search.
func (f *fanIn) search(ctx context.Context, isRepeated bool) (pause time.Duration, err error) {
	start := time.Now()
	all, err := f.driver.streamsOf(ctx, f.pattern)
	if err != nil {
		return 0, err
	}
	pause = max(searchInterval, searchRest*time.Since(start))
	for _, stream := range all {
		if f.ends[stream] != nil {
			continue
		}
		if len(f.ends) > maxWildcardTopics { // one is the pattern's own
			f.warnOnce.Do(func() {
				f.driver.log.Warnf("%s matches more than %d topics, so the events of the others wait in Redis: put IDs into the events, and not into the topics", f.pattern, maxWildcardTopics)
			})
			break
		}
		events, end, err := f.read(ctx, stream, isRepeated)
		if err != nil {
			return 0, err
		}
		f.ends[stream] = end
		f.running.Go(func() { f.pass(ctx, events) })
	}
	return pause, nil
}

func (f *fanIn) pass(ctx context.Context, events iter.Seq2[*broker.Delivery, error]) {
	for event, err := range events {
		if err != nil {
			f.fail(ctx, err)
			return
		}
		event.ID = idAmong(f.pattern, event)
		select {
		case f.deliveries <- event:
		case <-ctx.Done():
			return
		}
	}
}

// idAmong returns an ID that is unique among the streams of a subscription, each of which numbers its entries itself.
func idAmong(subscribed string, event *broker.Delivery) string {
	if event.Topic == subscribed {
		return event.ID
	}
	return event.Topic + "-" + event.ID
}

func (f *fanIn) fail(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	select {
	case f.failed <- err:
	default: // The first error ends the subscription.
	}
}
