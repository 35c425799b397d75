package redis

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

var _ contrib.BulkPublisher = (*driver)(nil)

// maxTrimmed is the most entries that addScript removes. The script reads them, and blocks the server meanwhile.
const maxTrimmed = 100

// addScript is XADD with MINID for servers before Redis 6.2, such as Azure Cache for Redis. It takes the newest ID to
// remove, maxTrimmed, and the values of the entry.
const addScript = `local removed = #redis.call("XRANGE", KEYS[1], "-", ARGV[1], "COUNT", ARGV[2])
if removed > 0 then redis.call("XTRIM", KEYS[1], "MAXLEN", redis.call("XLEN", KEYS[1]) - removed) end
return redis.call("XADD", KEYS[1], "*", unpack(ARGV, 3))`

// Publish returns when the server has the event.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	entry := d.newEntry(req.Topic, req.Data, req.Metadata)
	err := add(ctx, d.client, entry, d.lacksMinID.Load()).Err()
	if d.noteMissingMinID(err) {
		err = add(ctx, d.client, entry, true).Err()
	}
	if err != nil {
		return addError(err)
	}
	return nil
}

// BulkPublish sends the events in order, as one pipeline. It returns an error if any has failed.
func (d *driver) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (response contrib.BulkPublishResponse, err error) {
	commands := d.addAll(ctx, req)
	if len(commands) > 0 && d.noteMissingMinID(commands[0].Err()) { // the server has refused all
		commands = d.addAll(ctx, req)
	}
	for i, command := range commands {
		// After a lost connection all commands have an error, also those that have got their ID.
		if command.Val() != "" {
			continue
		}
		err = addError(command.Err())
		response.FailedEntries = append(response.FailedEntries, contrib.BulkPublishResponseFailedEntry{EntryId: req.Entries[i].EntryId, Error: err})
	}
	return response, err
}

func (d *driver) addAll(ctx context.Context, req *contrib.BulkPublishRequest) []*redis.StringCmd {
	// All entries have the same form, even if another publish finds out meanwhile that the server lacks MINID.
	pipeline, scripted := d.client.Pipeline(), d.lacksMinID.Load()
	commands := make([]*redis.StringCmd, len(req.Entries))
	for i, e := range req.Entries {
		commands[i] = add(ctx, pipeline, d.newEntry(req.Topic, e.Event, e.Metadata), scripted)
	}
	redisclient.Exec(ctx, pipeline)
	return commands
}

// noteMissingMinID reports whether the server has refused an entry because it took the option MINID for the entry's ID.
// Later entries then use addScript. The server's version would tell too, but many users may not call INFO.
func (d *driver) noteMissingMinID(err error) bool {
	if err == nil || !redis.HasErrorPrefix(err, "Invalid stream ID") {
		return false
	}
	d.lacksMinID.Store(true)
	return true
}

// adder is a client or a pipeline.
type adder interface {
	redisclient.Sender
	XAdd(context.Context, *redis.XAddArgs) *redis.StringCmd
}

// add sends an entry with XADD, or with addScript.
func add(ctx context.Context, to adder, entry *redis.XAddArgs, scripted bool) *redis.StringCmd {
	if !scripted {
		return to.XAdd(ctx, entry)
	}
	command := redis.NewStringCmd(ctx, append([]any{"eval", addScript, 1, entry.Stream, entry.MinID, maxTrimmed}, entry.Values.([]any)...)...)
	_ = to.Process(ctx, command) // the command has the error
	return command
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
