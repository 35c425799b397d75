package pubsub

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/google/uuid"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/joined"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/sessions"
)

// The defaults of a subscription with bulkSubscribe.
const (
	defaultBatch = 100
	defaultWait  = time.Second
	// orderedWait is short, because the next event with the same key comes only after the answer.
	orderedWait = 5 * time.Millisecond
	// maxBatch limits what a subscription can ask for.
	maxBatch = 10_000
)

// batcher passes events to the app several at a time.
type batcher struct {
	call func(ctx context.Context, s *subscription, path string, entries []*entry) error
	// maxSize is how many events a batch can have. It is no more than the sidecar gets before it acknowledges one.
	maxSize int

	mu      sync.Mutex
	pending map[batchKey]*batch
}

// batchKey is what the events of a batch share.
type batchKey struct {
	path, topic string
	session     *sessions.Session // nil for the pod's app
}

// batchSize returns how many events the subscription wants in one request.
func (s *subscription) batchSize() int {
	return min(max(cmp.Or(s.BulkSubscribe.MaxMessagesCount, defaultBatch), 1), maxBatch)
}

// batch is a list of events for one call of the app.
type batch struct {
	entries []*entry
	full    chan struct{}
	done    chan struct{} // closed when each entry has its result
}

// entry is an event in a batch.
type entry struct {
	// id is unique beyond the batch, because SDKs take it for the ID of a raw payload.
	id     string
	event  *cloudEvent
	result error
}

func (b *Block) newBatcher(br *broker, s *subscription) *batcher {
	parallel, _ := br.parallel(s)
	maxSize := min(s.batchSize(), parallel, cmp.Or(br.Window, maxBatch))
	q := &batcher{call: b.callHTTP, maxSize: maxSize, pending: make(map[batchKey]*batch)}
	if !b.o.App.Protocol().IsHTTP() {
		q.call = b.callGRPC
	}
	return q
}

// send is a sender. The first event of a batch waits for others, then it calls the app for
// all of them.
func (q *batcher) send(ctx context.Context, s *subscription, path string, e *cloudEvent) error {
	item := &entry{id: uuid.NewString(), event: e}
	key := batchKey{path, e.topic, joined.Session(ctx)}
	b, first := q.add(key, item)
	if !first {
		select {
		case <-b.done:
			return item.result
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	wait := cmp.Or(time.Duration(s.BulkSubscribe.MaxAwaitDurationMs)*time.Millisecond, defaultWait)
	if s.orderedBy != nil {
		wait = min(wait, orderedWait)
	}
	select {
	case <-b.full:
	case <-time.After(wait):
	case <-ctx.Done():
	}
	q.mu.Lock()
	if q.pending[key] == b {
		delete(q.pending, key)
	}
	q.mu.Unlock()
	defer close(b.done)
	if err := q.call(ctx, s, path, b.entries); err != nil {
		for _, item := range b.entries {
			item.result = err
		}
	}
	return item.result
}

// add puts the event into the pending batch with the key. first says that the event has
// begun a new batch.
func (q *batcher) add(key batchKey, e *entry) (b *batch, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b = q.pending[key]
	if b == nil {
		b = &batch{full: make(chan struct{}), done: make(chan struct{})}
		q.pending[key] = b
		first = true
	}
	b.entries = append(b.entries, e)
	if len(b.entries) >= q.maxSize {
		delete(q.pending, key)
		close(b.full)
	}
	return b, first
}

// setResults sets the results of the entries. An event without a status is sent again.
func setResults(entries []*entry, statuses map[string]string) {
	for _, e := range entries {
		if status := statuses[e.id]; status == "" {
			e.result = errRetry
		} else {
			e.result = statusToError(status)
		}
	}
}

const octetStream = "application/octet-stream"

// callHTTP sends a batch to an HTTP app. It sets the result of each entry, unless it returns an error.
func (b *Block) callHTTP(ctx context.Context, s *subscription, path string, entries []*entry) error {
	type item struct {
		EntryID     string            `json:"entryId"`
		Event       any               `json:"event"`
		ContentType string            `json:"contentType"`
		Metadata    map[string]string `json:"metadata"`
	}
	body := struct {
		ID         string            `json:"id"`
		Entries    []item            `json:"entries"`
		Metadata   map[string]string `json:"metadata"`
		PubsubName string            `json:"pubsubname"`
		Topic      string            `json:"topic"`
		Type       string            `json:"type"`
	}{
		ID: uuid.NewString(), Metadata: map[string]string{pubsubNameKey: s.PubsubName}, PubsubName: s.PubsubName,
		Topic: entries[0].event.topic, Type: contrib.DefaultBulkEventType,
	}
	for _, e := range entries {
		i := item{e.id, json.RawMessage(e.event.body), cloudEventType, e.event.message.Metadata}
		if s.raw {
			i.Event = e.event.message.Data
			i.ContentType = octetStream
		}
		body.Entries = append(body.Entries, i)
	}
	data, err := json.Marshal(&body)
	if err != nil {
		return err
	}
	answer, err := b.post(ctx, path, entries[0].event.batchHeader(s), "application/json", data)
	if err != nil {
		return err
	}
	var result struct {
		Statuses []struct{ EntryID, Status string }
	}
	if err := json.Unmarshal(answer, &result); err != nil {
		return withAnswer(fmt.Errorf("POST %s did not answer with the statuses of the events: %w", path, err), answer)
	}
	statuses := make(map[string]string, len(entries))
	for _, s := range result.Statuses {
		statuses[s.EntryID] = s.Status
	}
	setResults(entries, statuses)
	for _, e := range entries {
		e.result = withAnswer(e.result, answer)
	}
	return nil
}

// callGRPC sends a batch to a gRPC app. It sets the result of each entry, unless it returns an error.
func (b *Block) callGRPC(ctx context.Context, s *subscription, path string, entries []*entry) error {
	request := &runtimev1.TopicEventBulkRequest{
		Id: uuid.NewString(), Metadata: map[string]string{pubsubNameKey: s.PubsubName}, Topic: entries[0].event.topic, PubsubName: s.PubsubName,
		Type: contrib.DefaultBulkEventType, Path: path,
	}
	for _, e := range entries {
		request.Entries = append(request.Entries, e.message(s))
	}
	answer, err := b.onBulkTopicEvent.Call(withHeader(ctx, entries[0].event.batchHeader(s)), joined.App(ctx, b.o.App), request)
	if status.Code(err) == codes.Unimplemented {
		return fmt.Errorf("%w OnBulkTopicEvent or OnBulkTopicEventAlpha1: %w", errUnimplemented, err)
	}
	if err != nil {
		return classifyCallError(ctx, err)
	}
	statuses := make(map[string]string, len(entries))
	for _, s := range answer.GetStatuses() {
		statuses[s.GetEntryId()] = s.GetStatus().String()
	}
	setResults(entries, statuses)
	return nil
}

func (e *entry) message(s *subscription) *runtimev1.TopicEventBulkRequestEntry {
	m := &runtimev1.TopicEventBulkRequestEntry{EntryId: e.id, ContentType: cloudEventType, Metadata: make(map[string]string)}
	for name, value := range e.event.message.Metadata { // protobuf refuses invalid text
		m.Metadata[strings.ToValidUTF8(name, "\uFFFD")] = strings.ToValidUTF8(value, "\uFFFD")
	}
	if s.raw {
		m.ContentType = octetStream
		m.Event = &runtimev1.TopicEventBulkRequestEntry_Bytes{Bytes: e.event.message.Data}
		return m
	}
	single := e.event.request(s, "")
	m.Event = &runtimev1.TopicEventBulkRequestEntry_CloudEvent{CloudEvent: &runtimev1.TopicEventCERequest{
		Id: single.GetId(), Source: single.GetSource(), Type: single.GetType(), SpecVersion: single.GetSpecVersion(),
		DataContentType: single.GetDataContentType(), Data: single.GetData(), Extensions: single.GetExtensions(),
	}}
	return m
}
