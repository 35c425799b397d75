package jetstream

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

const (
	// maxHeader is the size limit of W3C's baggage, in bytes. The server refuses events with much larger headers.
	maxHeader = 8192
	// maxUnconfirmed is how many events of all bulk requests can wait for the server's response.
	maxUnconfirmed = 100_000
	// longestConfirmation is when the client forgets such an event.
	longestConfirmation = time.Minute
)

var _ contrib.BulkPublisher = (*driver)(nil)

// outgoing is an event on its way to the server.
type outgoing struct {
	*nats.Msg
	// id and source are the attributes that identify a CloudEvent.
	id, source string
}

// digest is the hash of a JSON value.
type digest string

// UnmarshalJSON implements json.Unmarshaler.
func (d *digest) UnmarshalJSON(value []byte) error {
	sum := sha256.Sum256(value)
	*d = digest(hex.EncodeToString(sum[:16]))
	return nil
}

// newOutgoing makes the server drop a CloudEvent if the topic had the same one in the last minutes. Its type, subject
// and data count too, because some apps give one ID to all events of an order. Its time and trace differ in a repeated publish.
func (d *driver) newOutgoing(ctx context.Context, topic string, data []byte, metadata map[string]string) outgoing {
	m := nats.NewMsg(topic)
	m.Data = data
	var event struct {
		ID, Source, SpecVersion string
		Type, Subject, Data     digest
		Binary                  digest `json:"data_base64"`
	}
	err := json.Unmarshal(data, &event)
	if err == nil && event.ID != "" && event.SpecVersion != "" {
		// The topics of a stream share their IDs, and a header cannot have all characters.
		parts := []string{topic, event.Source, event.ID, string(event.Type), string(event.Subject), string(event.Data), string(event.Binary)}
		if by := envelope.FailedBy(metadata); by != "" {
			parts = append(parts, by)
		}
		if era := broker.Era(ctx); era != "" {
			parts = append(parts, era)
		}
		m.Header.Set(jetstream.MsgIDHeader, hash(parts...))
	}
	for _, name := range envelope.ContextHeaders {
		if value := metadata[name]; value != "" && len(value) <= maxHeader {
			m.Header.Set(name, value)
		}
	}
	if origin := metadata[envelope.OriginKey]; origin != "" && len(origin) <= 2*maxHeader {
		m.Header.Set(envelope.OriginKey, origin)
	}
	packed, err := pack(metadata)
	if err != nil { // the block refuses such a publish, unless the event was stored before
		d.log.Warnf("the event %q of the topic %s is published without its metadata: %v", event.ID, topic, err)
	}
	if packed != "" {
		m.Header.Set(events.PackedHeader, packed)
	}
	return outgoing{m, event.ID, event.Source}
}

// notPacked is the metadata that has a header of its own, or is the subject.
var notPacked = append([]string{envelope.OriginKey, events.TopicKey}, envelope.ContextHeaders...)

func pack(metadata map[string]string) (string, error) {
	return events.PackMetadata(metadata, notPacked...)
}

// Publish returns when the server has the event.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	m := d.newOutgoing(ctx, req.Topic, req.Data, req.Metadata)
	if err := d.awaitConnection(ctx); err != nil {
		return err
	}
	ctx, cancel := d.whileStoring(ctx)
	defer cancel()
	ack, err := d.js.PublishMsg(ctx, m.Msg)
	if errors.Is(err, nats.ErrMaxPayload) && m.Header.Get(envelope.OriginKey) != "" { // the dead letter matters more
		m.Header.Del(envelope.OriginKey)
		ack, err = d.js.PublishMsg(ctx, m.Msg)
	}
	if errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	if err == nil {
		d.warnIfDropped(m, ack)
	}
	return d.unconfirmed(err)
}

// BulkPublish sends all events in order, and then waits for the server's responses. It returns an error if any has failed.
func (d *driver) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (response contrib.BulkPublishResponse, err error) {
	if err := d.awaitConnection(ctx); err != nil {
		return contrib.NewBulkPublishResponse(req.Entries, err), err
	}
	ctx, cancel := d.whileStoring(ctx)
	defer cancel()
	messages := make([]outgoing, len(req.Entries))
	responses := make([]jetstream.PubAckFuture, len(req.Entries))
	failures := make([]error, len(req.Entries))
	for i, e := range req.Entries {
		messages[i] = d.newOutgoing(ctx, req.Topic, e.Event, e.Metadata)
		failures[i] = d.sendError(ctx)
		if failures[i] == nil {
			responses[i], failures[i] = d.js.PublishMsgAsync(messages[i].Msg, jetstream.WithRetryAttempts(0)) // a retry would change the order
		}
	}
	for i, failure := range failures {
		if failure == nil {
			failure = d.unconfirmed(d.awaitResponse(ctx, messages[i], responses[i]))
		}
		if failure != nil {
			err = failure
			response.FailedEntries = append(response.FailedEntries, contrib.BulkPublishResponseFailedEntry{EntryId: req.Entries[i].EntryId, Error: failure})
		}
	}
	return response, err
}

func (d *driver) awaitResponse(ctx context.Context, m outgoing, response jetstream.PubAckFuture) error {
	confirmed := response.Ok()
	select {
	case ack := <-confirmed:
		d.warnIfDropped(m, ack)
		return nil
	case err := <-response.Err():
		return err
	case <-ctx.Done():
		if len(confirmed) > 0 { // the server has responded before the end
			return nil
		}
		return context.Cause(ctx)
	}
}

func (d *driver) warnIfDropped(m outgoing, ack *jetstream.PubAck) {
	if ack.Duplicate {
		d.log.Warnf("the server has dropped the event %q of %q, because the topic %s already had one with this id, source, type and data", m.id, m.source, m.Subject)
	}
}
