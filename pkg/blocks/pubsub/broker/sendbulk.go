package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// MaxPublishBatch and MaxPublishBytes limit the events and the bytes in one BulkPublish call of a driver. The call has
// the same timeout as the publish of a single event, so a larger bulk request is split.
const (
	MaxPublishBatch = 1000
	MaxPublishBytes = 1 << 20
)

// Failure is an entry of a bulk publish that was not published, with its entry ID and the error.
type Failure struct {
	ID  string
	Err error
}

// SendInBatches publishes the messages in order, in batches if the driver takes batches, and returns the failed
// entries.
func (br *Broker) SendInBatches(ctx context.Context, topic string, messages []contrib.BulkMessageEntry) (failed []Failure) {
	for len(messages) > 0 {
		n := br.batchLen(messages)
		failures := br.sendBatch(ctx, topic, messages[:n])
		failed = append(failed, failures...)
		messages = messages[n:]
		// Once a batch has timed out, the remaining events fail with the same error and are not sent. Otherwise the
		// caller could wait a full timeout for each remaining batch.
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

// batchLen returns how many of the first messages the driver gets in one call, which is at least 1.
func (br *Broker) batchLen(messages []contrib.BulkMessageEntry) int {
	_, takesBatches := br.PubSub.(contrib.BulkPublisher)
	if !takesBatches || br.Hooks != nil { // "dapr test" injects faults per event, so it needs one call for each
		return 1
	}
	messages = messages[:min(len(messages), MaxPublishBatch)]
	if br.BatchLen != nil {
		messages = messages[:br.BatchLen(messages)]
	}
	size := 0
	for i, m := range messages {
		size += len(m.Event)
		if size > MaxPublishBytes {
			return max(i, 1)
		}
	}
	return max(len(messages), 1)
}

// sendBatch publishes the messages with one call of the driver, apart from retries.
func (br *Broker) sendBatch(ctx context.Context, topic string, messages []contrib.BulkMessageEntry) (failed []Failure) {
	single := func(m *contrib.BulkMessageEntry) *contrib.PublishRequest {
		return &contrib.PublishRequest{Data: m.Event, Topic: topic, Metadata: m.Metadata, ContentType: &m.ContentType}
	}
	if len(messages) == 1 {
		if err := br.Send(ctx, single(&messages[0])); err != nil {
			return []Failure{{messages[0].EntryId, err}}
		}
		return nil
	}
	p := br.newPublication(topic)
	batch := &outgoingBatch{broker: br, topic: topic, messages: messages, published: make([]atomic.Bool, len(messages))}
	size := 0
	for _, m := range messages {
		size += len(m.Event)
	}
	batchErr := p.call(ctx, size, batch.attempt)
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

// outgoingBatch tracks a bulk publish across its attempts, so that a retry sends only the failed messages.
type outgoingBatch struct {
	broker   *Broker
	topic    string
	messages []contrib.BulkMessageEntry
	// published[i] is true once the broker has accepted messages[i]. The flags are atomic, because an attempt that has
	// timed out can still run during the next attempt.
	published []atomic.Bool
}

// attempt sends the messages that the broker does not have yet.
func (b *outgoingBatch) attempt(ctx context.Context) error {
	req := &contrib.BulkPublishRequest{PubsubName: b.broker.Name, Topic: b.broker.Prefix + b.topic}
	sent := make(map[string]int, len(b.messages)) // maps an entry ID to its index in b.messages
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
		cause := cmp.Or(f.Error, err, ErrNoReason)
		if _, known := sent[f.EntryId]; !known {
			return cause // the driver blames an unknown entry ID, so no entry of this attempt counts as published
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

// result returns the error of message i, or nil if any attempt has published the message. last is the error of the
// batch's last attempt.
func (b *outgoingBatch) result(i int, last error) error {
	if b.published[i].Load() {
		return nil
	}
	failed, ok := errors.AsType[*entryErrors](last)
	if !ok || errors.Is(last, outbound.ErrTimeout) {
		return last
	}
	return b.broker.Secrets.Err(cmp.Or(failed.byID[b.messages[i].EntryId], last))
}

// ErrNoReason stands in for the error of an entry that the driver reports as failed without an error.
var ErrNoReason = errors.New("the component's driver has refused the event, and gives no reason")

// entryErrors has the error of each failed entry of a batch. Retry policies and circuit breakers see only the first
// error.
type entryErrors struct {
	first error
	byID  map[string]error
}

// Error implements error.
func (e *entryErrors) Error() string { return e.first.Error() }

// Unwrap returns the first error.
func (e *entryErrors) Unwrap() error { return e.first }
