package pubsub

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

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// watchers are clients that see the events of a topic as they pass through the sidecar. They
// get copies: brokers do not know them, and the app still gets every event.
type watchers struct {
	all atomic.Pointer[[]*watcher] // nil if nobody watches, so that events cost nothing

	mu sync.Mutex // held while a field changes
	// subscribed counts the running subscriptions of each topic.
	subscribed map[topicName]int
}

type watcher struct {
	topicName
	events  chan []byte
	waiting atomic.Int64 // the size of all events in the channel, in bytes
	missed  atomic.Int64 // events that found no room
}

// The limits of the events that wait for a slow watcher.
const (
	maxWaitingEvents = 1000
	maxWaitingBytes  = 8 << 20
)

func (l *watchers) add(name topicName) (w *watcher, remove func()) {
	w = &watcher{topicName: name, events: make(chan []byte, maxWaitingEvents)}
	l.change(func(all []*watcher) []*watcher { return append(all, w) })
	return w, func() {
		l.change(func(all []*watcher) []*watcher {
			return slices.DeleteFunc(all, func(other *watcher) bool { return other == w })
		})
	}
}

func (l *watchers) change(f func([]*watcher) []*watcher) {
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

// addSubscriber notes that the app receives the events of the topic, until remove is called.
func (l *watchers) addSubscriber(name topicName) (remove func()) {
	count := func(n int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.subscribed == nil {
			l.subscribed = make(map[topicName]int)
		}
		l.subscribed[name] += n
		if l.subscribed[name] == 0 {
			delete(l.subscribed, name)
		}
	}
	count(1)
	return func() { count(-1) }
}

// received shows an event that arrives for the app.
func (l *watchers) received(name topicName, e *cloudEvent) {
	if all := l.all.Load(); all != nil {
		broadcast(*all, name, e.body)
	}
}

// published shows an event that the app has published. If the app is subscribed to the topic,
// the event is shown when it arrives.
func (l *watchers) published(name topicName, req *contrib.PublishRequest) {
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
	if e, err := publishedEvent(req, name.pubsub, name.topic); err == nil {
		broadcast(*all, name, e.body)
	}
}

// broadcast gives the watchers of a topic a copy of an event, in one line. It never waits for them.
func broadcast(all []*watcher, name topicName, event []byte) {
	for _, w := range all {
		if w.topicName != name {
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

// offer queues a line for the watcher, or counts it as missed if the queue is full.
func (w *watcher) offer(line []byte) {
	size := int64(len(line))
	total := w.waiting.Add(size)
	if total-size < maxWaitingBytes { // a line of any size fits into an empty queue
		select {
		case w.events <- line:
			return
		default:
		}
	}
	w.waiting.Add(-size)
	w.missed.Add(1)
}

// watch responds with the events of a topic, one CloudEvent per line, until the client or the
// sidecar ends. A line with only a number counts events for which the client was too slow.
func (b *Block) watch(w http.ResponseWriter, r *http.Request) error {
	name := topicName{httpapi.Param(r, "pubsub"), httpapi.Param(r, "topic")}
	open, err := b.open(name.pubsub)
	if err != nil {
		return err
	}
	open.Release()
	if name.topic == "" {
		return errNoTopic(name.pubsub)
	}
	watcher, remove := b.watchers.add(name)
	defer remove()
	control := http.NewResponseController(w)
	// A client that reads nothing must not keep the server from stopping.
	deadlineSet := make(chan struct{})
	stop := context.AfterFunc(b.shutdown, func() {
		defer close(deadlineSet)
		_ = control.SetWriteDeadline(time.Now().Add(time.Second))
	})
	defer func() {
		stopped := stop()
		if !stopped {
			<-deadlineSet // the deadline must not hit the next request that gets the writer
		}
	}()
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)
	for {
		if err := control.Flush(); err != nil {
			return nil // the client is gone
		}
		select {
		case event := <-watcher.events:
			watcher.waiting.Add(-int64(len(event)))
			missed := watcher.missed.Swap(0)
			if missed > 0 {
				fmt.Fprintf(w, "%d\n", missed)
			}
			_, _ = w.Write(event) // Flush returns the error
		case <-r.Context().Done():
			return nil
		case <-b.shutdown.Done():
			return nil
		}
	}
}
