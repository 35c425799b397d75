package kafka

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
)

// subscription passes the events of one or more topics to the building block.
type subscription struct {
	handle handler
	avro   bool
	// batchSize is how many events handle gets at most, and batchWait how long the first one waits for others.
	batchSize int
	batchWait time.Duration
	// ctx ends with the subscription, and carries the block's receivers of symptoms and dropped events.
	ctx context.Context //nolint:containedctx // see above
	// memory counts the fetched records. It is nil without a memory limit, and for a binding.
	memory *eventmemory.Account
}

// handler processes consecutive events of a partition. It returns how many of the first ones are done, and with fewer
// than all, the error of the next one. ctx ends when the partition is revoked.
type handler func(ctx context.Context, events []*pubsub.NewMessage) (done int, err error)

func oneByOne(handle pubsub.Handler) handler {
	return func(ctx context.Context, events []*pubsub.NewMessage) (int, error) {
		for i, e := range events {
			if err := handle(ctx, e); err != nil {
				return i, err
			}
		}
		return len(events), nil
	}
}

func inBatches(handle pubsub.BulkHandler) handler {
	return func(ctx context.Context, events []*pubsub.NewMessage) (int, error) {
		batch := &pubsub.BulkMessage{Topic: events[0].Topic, Entries: make([]pubsub.BulkMessageEntry, len(events))}
		for i, e := range events {
			batch.Entries[i] = pubsub.BulkMessageEntry{EntryId: strconv.Itoa(i), Event: e.Data, Metadata: e.Metadata}
		}
		results, err := handle(ctx, batch)
		if err == nil {
			return len(events), nil
		}
		firstFailed := slices.IndexFunc(results, func(r pubsub.BulkSubscribeResponseEntry) bool { return r.Error != nil })
		return max(firstFailed, 0), err
	}
}
