package redis

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/runtime/redisclient"
)

var _ contrib.BulkPublisher = (*driver)(nil)

// Publish returns when the server has the event.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	if err := d.client.XAdd(ctx, d.newEntry(req.Topic, req.Data, req.Metadata)).Err(); err != nil {
		return fmt.Errorf("add to the stream: %w", err)
	}
	return nil
}

// BulkPublish sends the events in order, as one pipeline. It returns an error if any has failed.
func (d *driver) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (response contrib.BulkPublishResponse, err error) {
	pipeline := d.client.Pipeline()
	commands := make([]*redis.StringCmd, len(req.Entries))
	for i, e := range req.Entries {
		commands[i] = pipeline.XAdd(ctx, d.newEntry(req.Topic, e.Event, e.Metadata))
	}
	redisclient.Exec(ctx, pipeline)
	for i, command := range commands {
		// After a lost connection all commands have an error, also those that have got their ID.
		if command.Val() != "" {
			continue
		}
		err = fmt.Errorf("add to the stream: %w", command.Err())
		response.FailedEntries = append(response.FailedEntries, contrib.BulkPublishResponseFailedEntry{EntryId: req.Entries[i].EntryId, Error: err})
	}
	return response, err
}

// newEntry returns the arguments that store an event as Dapr does, and trim the stream.
func (d *driver) newEntry(topic string, data []byte, metadata map[string]string) *redis.XAddArgs {
	values := []any{"data", data}
	if metadata != nil {
		encoded, _ := json.Marshal(metadata) // strings cannot fail
		values = append(values, "metadata", encoded)
	}
	args := &redis.XAddArgs{Stream: topic, Values: values, Approx: true}
	switch {
	case d.maxLen > 0:
		args.MaxLen = int64(d.maxLen)
	case d.ttl > 0:
		args.MinID = fmt.Sprintf("%d-0", max(time.Now().Add(-d.ttl).UnixMilli(), 0))
	}
	return args
}

// message converts an entry of a stream.
func message(topic string, m redis.XMessage) *contrib.NewMessage {
	data, _ := m.Values["data"].(string)
	converted := &contrib.NewMessage{Topic: topic, Data: []byte(data)}
	if text, ok := m.Values["metadata"].(string); ok {
		_ = json.Unmarshal([]byte(text), &converted.Metadata) // as in the library's driver, an event needs no metadata
	}
	return converted
}
