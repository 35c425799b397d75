package pubsub

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/google/uuid"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/join/sessiondelivery"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/join/sessions"
)

// The defaults of a subscription with bulkSubscribe.
const (
	defaultBatch = 100
	defaultWait  = time.Second
	// orderedWait is short, because the next event with the same key comes only after the app's response.
	orderedWait = 5 * time.Millisecond
	// maxBatch limits the batch size that a subscription can request.
	maxBatch = 10_000
)

// batcher passes events to the app several at a time.
type batcher struct {
	call func(ctx context.Context, s *subscription, path string, entries []*entry) error
	// maxSize is how many events a batch can have. It is no more than the sidecar gets before it acknowledges one.
	// It does not limit a driverBatch. mu guards it.
	maxSize int

	mu      sync.Mutex
	pending map[batchKey]*batch
}

// batchKey is what the events of a batch share.
type batchKey struct {
	path, topic string
	session     *sessions.Session // nil for the pod's app
	source      *driverBatch      // may be nil
}

// driverBatch is a batch that a driver has collected, such as from a partition of Kafka. Its events share requests only
// with each other. The batcher's lock guards it.
type driverBatch struct {
	// missing has the messages whose first attempt has neither reached the batcher nor ended without it.
	missing map[*contrib.NewMessage]bool
	// lastDone is the done channel of the batch's latest request, or nil. If routes or retries make several requests, they
	// do not overlap.
	lastDone <-chan struct{}
}

func newDriverBatch(messages []*contrib.NewMessage) *driverBatch {
	source := &driverBatch{missing: make(map[*contrib.NewMessage]bool, len(messages))}
	for _, m := range messages {
		source.missing[m] = true
	}
	return source
}

// batchSize returns how many events the subscription wants in one request.
func (s *subscription) batchSize() int {
	return min(max(cmp.Or(s.BulkSubscribe.MaxMessagesCount, defaultBatch), 1), maxBatch)
}

// batchWait returns how long the subscription lets an event wait for others.
func (s *subscription) batchWait() time.Duration {
	return cmp.Or(time.Duration(s.BulkSubscribe.MaxAwaitDurationMs)*time.Millisecond, defaultWait)
}

// batch is a list of events for one call of the app.
type batch struct {
	entries []*entry
	full    chan struct{}
	done    chan struct{} // closed when each entry has its result
	// wait is how long the batch waits for more events.
	wait time.Duration
	// after is closed when the batch may be sent. It is nil if it follows no other one.
	after <-chan struct{}
}

// entry is an event in a batch.
type entry struct {
	// id is unique beyond the batch, because SDKs take it for the ID of a raw payload.
	id     string
	event  *cloudEvent
	result error
}

func (b *Block) newBatcher(br *broker, s *subscription) *batcher {
	q := &batcher{call: b.callHTTP, pending: make(map[batchKey]*batch)}
	q.resize(br, s)
	if !b.o.App.Protocol().IsHTTP() {
		q.call = b.callGRPC
	}
	return q
}

// resize follows the concurrency limit of the subscription.
func (q *batcher) resize(br *broker, s *subscription) {
	q.mu.Lock()
	defer q.mu.Unlock()
	parallel, _ := br.parallel(s)
	q.maxSize = min(s.batchSize(), parallel, cmp.Or(br.windowOf(s), maxBatch))
}

// send implements sender. The first event of a batch waits for others, then it calls the app for
// all of them.
func (q *batcher) send(ctx context.Context, s *subscription, path string, e *cloudEvent) error {
	item := &entry{id: uuid.NewString(), event: e}
	key := batchKey{path, e.topic, sessiondelivery.Session(ctx), e.source}
	b, first := q.add(s, key, item)
	if !first {
		select {
		case <-b.done:
			return item.result
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	select {
	case <-b.full:
	case <-time.After(b.wait):
	case <-ctx.Done():
	}
	if b.after != nil {
		select {
		case <-b.after:
		case <-ctx.Done():
		}
	}
	q.mu.Lock()
	if q.pending[key] == b {
		delete(q.pending, key)
	}
	q.mu.Unlock()
	defer close(b.done)
	slices.SortFunc(b.entries, func(x, y *entry) int { return cmp.Compare(x.event.number, y.event.number) })
	if err := q.call(ctx, s, path, b.entries); err != nil {
		for _, item := range b.entries {
			item.result = err
		}
	}
	return item.result
}

// add puts the event into the pending batch with the key. first says that the event has
// begun a new batch.
func (q *batcher) add(s *subscription, key batchKey, e *entry) (b *batch, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b = q.pending[key]
	if b == nil {
		b = newBatch(s, key.source)
		q.pending[key] = b
		first = true
	}
	b.entries = append(b.entries, e)
	if key.source != nil {
		q.markArrived(e.event)
	} else if len(b.entries) >= q.maxSize {
		q.flush(key)
	}
	return b, first
}

// newBatch returns an empty batch. The caller holds the batcher's lock.
func newBatch(s *subscription, source *driverBatch) *batch {
	b := &batch{full: make(chan struct{}), done: make(chan struct{}), wait: s.batchWait()}
	if source != nil {
		b.after = source.lastDone
		source.lastDone = b.done
	}
	switch {
	case s.orderedBy != nil:
		b.wait = min(b.wait, orderedWait)
	case source != nil && len(source.missing) > 0: // the others are on their way, so a short wait would only split them
		b.wait = max(b.wait, defaultWait)
	}
	return b
}

// stopWaitingFor is called after each attempt, because an event can fail or be dropped before it reaches the batcher.
func (q *batcher) stopWaitingFor(e *cloudEvent) {
	if e.source == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.markArrived(e)
}

// markArrived sends the events of a driverBatch if this was the last missing one. The caller holds the lock.
func (q *batcher) markArrived(e *cloudEvent) {
	missing := e.source.missing
	last := len(missing) == 1 && missing[e.message]
	delete(missing, e.message)
	if !last {
		return
	}
	for key := range q.pending {
		if key.source == e.source {
			q.flush(key)
		}
	}
}

// flush ends the wait of a pending batch. The caller holds the lock.
func (q *batcher) flush(key batchKey) {
	close(q.pending[key].full)
	delete(q.pending, key)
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
		i := item{e.id, json.RawMessage(e.event.body), cloudEventType, e.event.metadata()}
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
	response, err := b.post(ctx, path, entries[0].event.batchHeader(s), "application/json", data)
	if err != nil {
		return err
	}
	var result struct {
		Statuses []struct{ EntryID, Status string }
	}
	if err := json.Unmarshal(response, &result); err != nil {
		return withResponse(fmt.Errorf("POST %s did not answer with the statuses of the events: %w", path, err), response)
	}
	statuses := make(map[string]string, len(entries))
	for _, s := range result.Statuses {
		statuses[s.EntryID] = s.Status
	}
	setResults(entries, statuses)
	for _, e := range entries {
		e.result = withResponse(e.result, response)
	}
	return nil
}

// callGRPC sends a batch to a gRPC app. It sets the result of each entry, unless it returns an error.
func (b *Block) callGRPC(ctx context.Context, s *subscription, path string, entries []*entry) error {
	request := &runtimev1.TopicEventBulkRequest{
		Id: uuid.NewString(), Metadata: map[string]string{pubsubNameKey: s.PubsubName}, Topic: entries[0].event.callbackTopic(), PubsubName: s.PubsubName,
		Type: contrib.DefaultBulkEventType, Path: path,
	}
	for _, e := range entries {
		request.Entries = append(request.Entries, e.message(s))
	}
	response, err := b.onBulkTopicEvent.Call(withHeader(ctx, entries[0].event.batchHeader(s)), sessiondelivery.App(ctx, b.o.App), request)
	if status.Code(err) == codes.Unimplemented {
		return fmt.Errorf("%w OnBulkTopicEvent or OnBulkTopicEventAlpha1: %w", errUnimplemented, sessiondelivery.Explain(ctx, err))
	}
	if sessionLacksTopic(ctx, s, err, dropsAll(response)) {
		return sessiondelivery.ErrNoRoute
	}
	if err != nil {
		return classifyCallError(ctx, err)
	}
	statuses := make(map[string]string, len(entries))
	for _, s := range response.GetStatuses() {
		statuses[s.GetEntryId()] = s.GetStatus().String()
	}
	setResults(entries, statuses)
	return nil
}

func dropsAll(response *runtimev1.TopicEventBulkResponse) bool {
	kept := func(e *runtimev1.TopicEventBulkResponseEntry) bool {
		return e.GetStatus() != runtimev1.TopicEventResponse_DROP
	}
	return len(response.GetStatuses()) > 0 && !slices.ContainsFunc(response.GetStatuses(), kept)
}

func (e *entry) message(s *subscription) *runtimev1.TopicEventBulkRequestEntry {
	m := &runtimev1.TopicEventBulkRequestEntry{EntryId: e.id, ContentType: cloudEventType, Metadata: make(map[string]string)}
	for name, value := range e.event.metadata() { // protobuf refuses invalid text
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
