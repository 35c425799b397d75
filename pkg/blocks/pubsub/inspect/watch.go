package inspect

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
)

// Watchers are the clients that see a topic's events pass through the sidecar. A watcher gets copies and is unknown to
// the broker, so the app still gets every event. The zero value works.
type Watchers struct {
	all atomic.Pointer[[]*watcher] // nil if nobody watches, so that an event then costs only an atomic load

	mu sync.Mutex // guards subscribed, and serializes changes to the list of watchers
	// subscribed counts the running subscriptions of each topic.
	subscribed map[broker.TopicName]int
}

type watcher struct {
	broker.TopicName
	events  chan []byte
	waiting atomic.Int64 // the size of all events in the channel, in bytes
	missed  atomic.Int64 // the number of events skipped because the watcher's queue was full
}

// These constants limit the queue of a client that watches a topic. A client whose queue is full misses events.
const (
	maxWaitingEvents = 1000
	maxWaitingBytes  = 8 << 20
)

func (l *Watchers) add(name broker.TopicName) (w *watcher, remove func()) {
	w = &watcher{TopicName: name, events: make(chan []byte, maxWaitingEvents)}
	l.change(func(all []*watcher) []*watcher { return append(all, w) })
	return w, func() {
		l.change(func(all []*watcher) []*watcher {
			return slices.DeleteFunc(all, func(other *watcher) bool { return other == w })
		})
	}
}

func (l *Watchers) change(f func([]*watcher) []*watcher) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []*watcher
	if old := l.all.Load(); old != nil {
		all = slices.Clone(*old)
	}
	all = f(all)
	if len(all) == 0 {
		l.all.Store(nil)
		return
	}
	l.all.Store(&all)
}

// AddSubscriber records that the app subscribes to the topic, until remove is called. Meanwhile, clients that watch the
// topic see an event when the app receives it, and not a second time when the app publishes it.
func (l *Watchers) AddSubscriber(name broker.TopicName) (remove func()) {
	count := func(n int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.subscribed == nil {
			l.subscribed = make(map[broker.TopicName]int)
		}
		l.subscribed[name] += n
		if l.subscribed[name] == 0 {
			delete(l.subscribed, name)
		}
	}
	count(1)
	return func() { count(-1) }
}

// Received sends a copy of an incoming event to each client that watches the topic, such as the CLI.
func (l *Watchers) Received(name broker.TopicName, e *envelope.CloudEvent) {
	if all := l.all.Load(); all != nil {
		broadcast(*all, name, e.Body)
	}
}

// Published copies an event that the app has published to the clients that watch its topic. If the app also subscribes
// to the topic, Published leaves the copying to Received, so that the clients do not see the event twice.
func (l *Watchers) Published(name broker.TopicName, req *contrib.PublishRequest) {
	all := l.all.Load()
	if all == nil {
		return
	}
	l.mu.Lock()
	arrives := l.subscribed[name] > 0
	l.mu.Unlock()
	if arrives {
		return
	}
	if e, err := envelope.ParsePublished(req, name.PubSub, name.Topic); err == nil {
		broadcast(*all, name, e.Body)
	}
}

// broadcast gives each watcher of the topic a copy of the event, as one line. A slow watcher misses the event, and
// never holds up a delivery.
func broadcast(all []*watcher, name broker.TopicName, event []byte) {
	for _, w := range all {
		if w.TopicName != name {
			continue
		}
		var line bytes.Buffer
		if err := json.Compact(&line, event); err != nil {
			continue
		}
		line.WriteByte('\n')
		w.offer(line.Bytes())
	}
}

// offer queues an event, as one line of JSON, for a watching client. If the queue is full, the event counts as missed.
func (w *watcher) offer(line []byte) {
	size := int64(len(line))
	total := w.waiting.Add(size)
	if total-size < maxWaitingBytes { // only the bytes already queued count, so even an oversized event can be watched
		select {
		case w.events <- line:
			return
		default:
		}
	}
	w.waiting.Add(-size)
	w.missed.Add(1)
}

// Serve streams a topic's events to the client as lines of JSON, until the client disconnects or the context shutdown
// is canceled. A line with only a number says how many events the client has missed by reading too slowly.
func (l *Watchers) Serve(shutdown context.Context, w http.ResponseWriter, r *http.Request, name broker.TopicName) {
	watcher, remove := l.add(name)
	defer remove()
	control := http.NewResponseController(w)
	// A write blocks if the client stops reading. At shutdown, a write deadline ends that write so the server can stop.
	deadlineSet := make(chan struct{})
	stop := context.AfterFunc(shutdown, func() {
		defer close(deadlineSet)
		_ = control.SetWriteDeadline(time.Now().Add(time.Second))
	})
	defer func() {
		stopped := stop()
		if !stopped {
			// Wait for the shutdown callback, or it could set its deadline on a later request that reuses the writer.
			<-deadlineSet
		}
	}()
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)
	for {
		if err := control.Flush(); err != nil {
			return // the client is gone
		}
		select {
		case event := <-watcher.events:
			watcher.waiting.Add(-int64(len(event)))
			missed := watcher.missed.Swap(0)
			if missed > 0 {
				fmt.Fprintf(w, "%d\n", missed)
			}
			_, _ = w.Write(event) // the next Flush reports a failed write
		case <-r.Context().Done():
			return
		case <-shutdown.Done():
			return
		}
	}
}
