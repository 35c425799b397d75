package pubsub

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// maxPublishBatch and maxPublishBytes limit a batch for a driver, so that a timeout that suits one event also suits it.
const (
	maxPublishBatch = 1000
	maxPublishBytes = 1 << 20
)

// Entry is one event of a bulk request.
type Entry struct {
	// ID identifies the event in the request.
	ID string
	Event
}

// Failure is an event that was not published.
type Failure struct {
	ID  string
	Err error
}

// BulkPublish sends several events to a topic, in order. The error means that none was sent. Delayed events go to the
// scheduler, after the others. An invalid delay fails only its entry, unless all entries have one.
//
// A driver that is a contrib.BulkPublisher gets them in batches, one after the other, and the component's timeout is
// for each batch. All metadata is in the entries. The driver sends them in their order, and names those that the broker
// may not have. An error without such names fails the whole batch. A declared retry has only the failed entries.
func (b *Block) BulkPublish(ctx context.Context, pubsub, topic string, entries []Entry) ([]Failure, error) {
	open, err := b.openTopic(pubsub, topic)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	br := open.Component
	seen := make(map[string]bool, len(entries))
	messages := make([]contrib.BulkMessageEntry, 0, len(entries))
	var stored []*later
	var failed []Failure
	keys := make(map[string]bool)
	for i := range entries {
		e := &entries[i]
		if e.ID == "" || seen[e.ID] {
			return nil, errEntries(pubsub, topic, b.o.AppID, errEntryID)
		}
		seen[e.ID] = true
		data, l, err := b.prepare(br, topic, &e.Event)
		switch {
		case errors.Is(err, errInvalidDelay) && len(failed) < len(entries)-1:
			failed = append(failed, Failure{e.ID, err})
		case err != nil:
			return nil, err
		case l == nil:
			messages = append(messages, contrib.BulkMessageEntry{EntryId: e.ID, Event: data, ContentType: e.ContentType, Metadata: e.Metadata})
		case keys[l.Key]:
			return nil, errDelayMetadata(pubsub, errSameKey)
		default:
			keys[l.Key] = true
			l.entryID = e.ID
			stored = append(stored, l)
		}
	}
	start := time.Now()
	failed = append(failed, b.sendInBatches(ctx, br, topic, messages)...)
	failed = append(failed, b.storeAll(ctx, br, stored)...)
	b.metrics.publishBulk(br.name, topic, start, len(entries), len(failed))
	return failed, nil
}

func (b *Block) sendInBatches(ctx context.Context, br *broker, topic string, messages []contrib.BulkMessageEntry) (failed []Failure) {
	for len(messages) > 0 {
		n := br.batchLen(messages)
		failures := b.sendBatch(ctx, br, topic, messages[:n])
		failed = append(failed, failures...)
		messages = messages[n:]
		// After a timeout, the remaining events fail with the same error, because each batch would take as long.
		timedOut := slices.IndexFunc(failures, func(f Failure) bool { return errors.Is(f.Err, outbound.ErrTimeout) })
		if timedOut >= 0 {
			for _, m := range messages {
				failed = append(failed, Failure{m.EntryId, failures[timedOut].Err})
			}
			break
		}
	}
	return failed
}

// batchLen returns how many of the first messages the driver gets in one call. That is at least one.
func (br *broker) batchLen(messages []contrib.BulkMessageEntry) int {
	_, takesBatches := br.PubSub.(contrib.BulkPublisher)
	if !takesBatches || br.hooks != nil { // a fault of "dapr test" hits single events
		return 1
	}
	messages = messages[:min(len(messages), maxPublishBatch)]
	if br.BatchLen != nil {
		messages = messages[:br.BatchLen(messages)]
	}
	size := 0
	for i, m := range messages {
		size += len(m.Event)
		if size > maxPublishBytes {
			return max(i, 1)
		}
	}
	return max(len(messages), 1)
}

// sendBatch publishes the messages with one call of the driver, apart from retries.
func (b *Block) sendBatch(ctx context.Context, br *broker, topic string, messages []contrib.BulkMessageEntry) (failed []Failure) {
	single := func(m *contrib.BulkMessageEntry) *contrib.PublishRequest {
		return &contrib.PublishRequest{Data: m.Event, Topic: topic, Metadata: m.Metadata, ContentType: &m.ContentType}
	}
	if len(messages) == 1 {
		if err := b.send(ctx, br, single(&messages[0])); err != nil {
			return []Failure{{messages[0].EntryId, err}}
		}
		return nil
	}
	p := b.newPublication(br, topic)
	batch := &outgoingBatch{broker: br, topic: topic, messages: messages, published: make([]atomic.Bool, len(messages))}
	batchErr := p.call(ctx, batch.attempt)
	for i := range messages {
		err := batch.result(i, batchErr)
		req := single(&messages[i])
		p.address(req)
		p.report(req, err)
		if err != nil {
			failed = append(failed, Failure{messages[i].EntryId, err})
		}
	}
	return failed
}

// outgoingBatch is a batch for a contrib.BulkPublisher.
type outgoingBatch struct {
	broker   *broker
	topic    string
	messages []contrib.BulkMessageEntry
	// published is atomic, because an attempt can go on after its timeout.
	published []atomic.Bool
}

// attempt sends the messages that the broker does not have yet.
func (b *outgoingBatch) attempt(ctx context.Context) error {
	req := &contrib.BulkPublishRequest{PubsubName: b.broker.name, Topic: b.broker.prefix + b.topic}
	sent := make(map[string]int, len(b.messages)) // the index for each ID
	for i, m := range b.messages {
		if !b.published[i].Load() {
			req.Entries = append(req.Entries, m)
			sent[m.EntryId] = i
		}
	}
	if len(sent) == 0 {
		return nil
	}
	res, err := b.broker.PubSub.(contrib.BulkPublisher).BulkPublish(ctx, req)
	if err != nil && len(res.FailedEntries) == 0 {
		return err
	}
	failed := &entryErrors{byID: make(map[string]error, len(res.FailedEntries))}
	for _, f := range res.FailedEntries {
		cause := cmp.Or(f.Error, err, errNoReason)
		if _, known := sent[f.EntryId]; !known {
			return cause // any entry could be meant
		}
		failed.byID[f.EntryId] = cause
		failed.first = cmp.Or(failed.first, cause)
	}
	for id, i := range sent {
		if failed.byID[id] == nil {
			b.published[i].Store(true)
		}
	}
	if failed.first == nil {
		return nil
	}
	return failed
}

// result returns the result of a message, given that of the last attempt.
func (b *outgoingBatch) result(i int, last error) error {
	if b.published[i].Load() {
		return nil
	}
	failed, ok := errors.AsType[*entryErrors](last)
	if !ok || errors.Is(last, outbound.ErrTimeout) {
		return last
	}
	return b.broker.secrets.Err(cmp.Or(failed.byID[b.messages[i].EntryId], last))
}

var errNoReason = errors.New("the component's driver has refused the event, and gives no reason")

// entryErrors are the errors of the failed entries of a batch. Policies see the first one.
type entryErrors struct {
	first error
	byID  map[string]error
}

// Error implements error.
func (e *entryErrors) Error() string { return e.first.Error() }

// Unwrap returns the first error.
func (e *entryErrors) Unwrap() error { return e.first }
