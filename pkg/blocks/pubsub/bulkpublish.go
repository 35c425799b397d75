package pubsub

import (
	"context"
	"errors"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delayed"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
)

// Entry is one event of a bulk request.
type Entry struct {
	// ID identifies the event in the request.
	ID string
	envelope.Event
}

// BulkPublish sends several events to a topic, in order. An error means that no event was sent. Delayed events go to the
// scheduler after the other events. An invalid delay fails only its entry, unless the delays of all entries are invalid.
//
// A driver that is a contrib.BulkPublisher gets one batch after the other, each with the component's timeout, and with
// all metadata in the entries. The driver sends the entries in order, and names the entries that the broker may lack. An
// error that names no entry fails the whole batch. A declared retry has only the failed entries.
func (b *Block) BulkPublish(ctx context.Context, pubsub, topic string, entries []Entry) ([]broker.Failure, error) {
	open, err := b.openTopic(pubsub, topic)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	br := open.Component
	seen := make(map[string]bool, len(entries))
	messages := make([]contrib.BulkMessageEntry, 0, len(entries))
	var stored []*delayed.Request
	var failed []broker.Failure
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
			failed = append(failed, broker.Failure{ID: e.ID, Err: err})
		case err != nil:
			return nil, err
		case l == nil:
			messages = append(messages, contrib.BulkMessageEntry{EntryId: e.ID, Event: data, ContentType: e.ContentType, Metadata: e.Metadata})
		case keys[l.Key]:
			return nil, errDelayMetadata(pubsub, errSameKey)
		default:
			keys[l.Key] = true
			l.EntryID = e.ID
			stored = append(stored, l)
		}
	}
	start := time.Now()
	failed = append(failed, br.SendInBatches(ctx, topic, messages)...)
	if n := len(failed); n > 0 && errors.Is(failed[n-1].Err, admission.ErrBusy) { // a queue refuses all calls of a request or none
		return nil, failed[n-1].Err
	}
	for i, err := range b.delayed.StoreAll(ctx, br, stored) {
		if err != nil {
			failed = append(failed, broker.Failure{ID: stored[i].EntryID, Err: errDelay(stored[i], err)})
		}
	}
	b.metrics.PublishBulk(br.Name, topic, start, len(entries), len(failed))
	return failed, nil
}
