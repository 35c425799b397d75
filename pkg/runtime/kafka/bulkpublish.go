package kafka

import (
	"context"
	"fmt"
	"maps"
	"strconv"

	"github.com/dapr/components-contrib/pubsub"

	block "github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

// BulkPublish implements pubsub.BulkPublisher.
func (d *pubSub) BulkPublish(ctx context.Context, req *pubsub.BulkPublishRequest) (res pubsub.BulkPublishResponse, err error) {
	var entries []pubsub.BulkMessageEntry
	for _, e := range req.Entries {
		encoded, err := d.encode(req, e)
		if err != nil {
			res.FailedEntries = append(res.FailedEntries, pubsub.BulkPublishResponseFailedEntry{EntryId: e.EntryId, Error: err})
			continue
		}
		entries = append(entries, encoded)
	}
	res.FailedEntries = append(res.FailedEntries, d.sendToNewTopic(ctx, req.Topic, entries)...)
	if len(res.FailedEntries) > 0 {
		return res, res.FailedEntries[0].Error
	}
	return res, nil
}

// encode checks an entry, and applies its schema. The library would ignore the schema in an entry's metadata, and refuse
// the whole batch for one invalid entry.
func (d *pubSub) encode(req *pubsub.BulkPublishRequest, e pubsub.BulkMessageEntry) (encoded pubsub.BulkMessageEntry, err error) {
	metadata := block.WithDefaults(req.Metadata, nil)
	maps.Copy(metadata, e.Metadata)
	if partition, set := metadata["partitionNumber"]; set {
		n, err := strconv.ParseInt(partition, 10, 32)
		if err != nil || n < 0 {
			return encoded, fmt.Errorf("the metadata partitionNumber is %.20q, and must be a number from 0", partition)
		}
	}
	data, err := d.client.SerializeValue(req.Topic, e.Event, metadata)
	return pubsub.BulkMessageEntry{EntryId: e.EntryId, Event: data, Metadata: metadata}, err
}

// sendToNewTopic is send for a topic that the server may have to create. The first entry waits for that alone, because in
// a batch, later entries could overtake those that came too early.
func (d *pubSub) sendToNewTopic(ctx context.Context, topic string, entries []pubsub.BulkMessageEntry) (failed []pubsub.BulkPublishResponseFailedEntry) {
	if len(entries) == 0 {
		return nil
	}
	first := entries[:1]
	err := whileTopicIsNew(ctx, topicPatience, func() error {
		failed = d.send(ctx, topic, first)
		if len(failed) > 0 {
			return failed[0].Error
		}
		return nil
	})
	if beingCreated(err) {
		return pubsub.NewBulkPublishResponse(entries, err).FailedEntries
	}
	return append(failed, d.send(ctx, topic, entries[1:])...)
}

// send publishes encoded entries, and returns those that have failed.
func (d *pubSub) send(ctx context.Context, topic string, entries []pubsub.BulkMessageEntry) []pubsub.BulkPublishResponseFailedEntry {
	if len(entries) == 0 {
		return nil
	}
	if err := ctx.Err(); err != nil { // the library ignores it
		return pubsub.NewBulkPublishResponse(entries, err).FailedEntries
	}
	res, err := d.PubSub.(pubsub.BulkPublisher).BulkPublish(ctx, &pubsub.BulkPublishRequest{Topic: topic, Entries: entries})
	if err != nil && len(res.FailedEntries) == 0 {
		res = pubsub.NewBulkPublishResponse(entries, err)
	}
	return res.FailedEntries
}
