package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	common "github.com/dapr/components-contrib/common/component/rabbitmq"
	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

const (
	// maxDeclared is how many topics the driver remembers.
	maxDeclared = 10_000
	// maxHeader is the size limit of W3C's baggage, in bytes. The server closes the connection after much larger headers.
	maxHeader = 8192
)

var (
	errRefused  = errors.New("the server has refused the event")
	errUnrouted = errors.New("no queue gets the events of the topic")
)

// outgoing is an event on its way to the server.
type outgoing struct {
	amqp.Publishing
	key string
	// mandatory says that the result is errUnrouted if no queue gets the event.
	mandatory bool
	err       error
}

// Publish implements contrib.PubSub.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	return d.publishOne(ctx, req.Topic, d.newOutgoing(req.Data, req.Metadata, req.Metadata))
}

func (d *driver) publishOne(ctx context.Context, topic string, event *outgoing) error {
	if event.err == nil {
		d.publish(ctx, topic, []*outgoing{event})
	}
	return event.err
}

// BulkPublish implements contrib.BulkPublisher. It sends all entries in their order, and then waits for the server.
// The block has put all metadata into the entries.
func (d *driver) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (res contrib.BulkPublishResponse, err error) {
	var all, valid []*outgoing
	for _, entry := range req.Entries {
		event := d.newOutgoing(entry.Event, entry.Metadata, entry.Metadata)
		all = append(all, event)
		if event.err == nil {
			valid = append(valid, event)
		}
	}
	d.publish(ctx, req.Topic, valid)
	for i, event := range all {
		if event.err != nil {
			res.FailedEntries = append(res.FailedEntries, contrib.BulkPublishResponseFailedEntry{EntryId: req.Entries[i].EntryId, Error: event.err})
			err = cmp.Or(err, event.err)
		}
	}
	return res, err
}

// newOutgoing returns the message for an event. properties are the options for the server, and carried is the metadata
// for the subscriber. The message has an error if an option is invalid.
func (d *driver) newOutgoing(data []byte, properties, carried map[string]string) *outgoing {
	own, _ := expiration(properties) // Dapr ignores an invalid one, too
	m := &outgoing{key: properties["routingKey"], Publishing: amqp.Publishing{
		ContentType: "text/plain", Body: data, DeliveryMode: d.DeliveryMode, Expiration: cmp.Or(own, d.expiration), Headers: amqp.Table{},
	}}
	m.Priority, _, m.err = metadata.TryGetPriority(properties)
	common.ApplyMetadataToPublishing(properties, &m.Publishing)
	if max(len(m.key), len(m.ContentType), len(m.MessageId), len(m.CorrelationId), len(m.Type)) > maxName {
		m.err = fmt.Errorf("routingKey, contentType, messageID, correlationID and type have at most %d bytes in RabbitMQ", maxName)
	}
	for _, name := range envelope.ContextHeaders {
		if value := carried[name]; value != "" && len(value) <= maxHeader {
			m.Headers[name] = value
		}
	}
	packed, err := pack(carried)
	if err != nil { // the block refuses such a publish, unless the event was stored before
		d.log.Warnf("an event is published without its metadata: %v", err)
	}
	if packed != "" {
		m.Headers[events.PackedHeader] = packed
	}
	return m
}

func pack(metadata map[string]string) (string, error) {
	return events.PackMetadata(metadata, envelope.ContextHeaders...)
}

// publish sets the result of each event. Those that were lost with their channel are sent once more: the server
// closes it if the topic was deleted with its last queue, or because of another event.
func (d *driver) publish(ctx context.Context, topic string, events []*outgoing) {
	d.pipeline(ctx, topic, events)
	var lost []*outgoing
	for _, event := range events {
		if errors.Is(event.err, amqp.ErrClosed) {
			lost = append(lost, event)
		}
	}
	if len(lost) == 0 {
		return
	}
	badEvent := hasCode(lost[0].err, amqp.PreconditionFailed)
	if badEvent || hasCode(lost[0].err, amqp.AccessRefused) {
		// The refused event closes the channel again, which must not end the last attempt of other calls.
		d.resending.Lock()
		defer d.resending.Unlock()
	}
	if !badEvent {
		d.pipeline(ctx, topic, lost)
		return
	}
	// The server does not say which event it cannot take, such as one above its max_message_size.
	for i := range lost {
		d.pipeline(ctx, topic, lost[i:i+1])
	}
}

// pipeline sends the events without waiting between them, and sets their results.
func (d *driver) pipeline(ctx context.Context, topic string, events []*outgoing) {
	o, err := d.open(ctx, topic)
	var sent []*amqp.DeferredConfirmation
	returned := 0
	if err == nil {
		returned = o.returns.count(topic, "")
	}
	for err == nil && len(sent) < len(events) {
		next := events[len(sent)]
		var confirmation *amqp.DeferredConfirmation
		confirmation, err = o.PublishWithDeferredConfirmWithContext(ctx, topic, next.key, next.mandatory, false, next.Publishing)
		if err != nil {
			err = o.explain(ctx, err)
			break
		}
		sent = append(sent, confirmation)
	}
	for i, event := range events {
		event.err = err
		if i < len(sent) {
			event.err = o.explain(ctx, o.stored(ctx, sent[i]))
		}
		if event.mandatory && event.err == nil && o.returns.count(topic, "") > returned {
			event.err = errUnrouted
		}
	}
}

// stored waits until the server has a message. The confirmation is nil on a channel that has none.
func (c channel) stored(ctx context.Context, confirmation *amqp.DeferredConfirmation) error {
	if confirmation == nil || confirmation.Acked() {
		return nil
	}
	ok, err := confirmation.WaitContext(ctx)
	switch {
	case err != nil || ok:
		return err
	case c.IsClosed():
		return amqp.ErrClosed
	}
	return errRefused
}

// outlet is the channel on which all topics are published.
type outlet struct {
	channel
	returns *returns
	// ended is closed with the channel. Then reason is what the server has said, or nil.
	ended  chan struct{}
	reason *amqp.Error
}

// explain adds the server's reason to the error of a closed channel.
func (o *outlet) explain(ctx context.Context, err error) error {
	if !errors.Is(err, amqp.ErrClosed) {
		return err
	}
	select {
	case <-o.ended:
		if o.reason != nil {
			return fmt.Errorf("the server has not confirmed the event: %w: %w", o.reason, err)
		}
	case <-ctx.Done():
	}
	return fmt.Errorf("the server has not confirmed the event: %w", err)
}

// open returns the outlet, after it has declared the topic.
func (d *driver) open(ctx context.Context, topic string) (*outlet, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if ctx.Err() != nil { // another call has waited for the server in the meantime
		return nil, ctx.Err()
	}
	if d.outlet.IsClosed() {
		if err := d.openOutlet(ctx); err != nil {
			return nil, err
		}
	}
	if d.topics[topic] {
		return d.outlet, nil
	}
	if err := d.declareTopic(ctx, d.publishing, topic); err != nil {
		return nil, err
	}
	if len(d.topics) >= maxDeclared {
		clear(d.topics)
	}
	d.topics[topic] = true
	return d.outlet, nil
}

// openOutlet replaces the outlet. The caller holds the lock.
func (d *driver) openOutlet(ctx context.Context) error {
	open := d.publishing.channel
	if d.PublisherConfirm {
		open = d.publishing.confirming
	}
	c, err := open(ctx)
	if err != nil {
		return err
	}
	o := &outlet{channel: c, returns: c.watchReturns(), ended: make(chan struct{})}
	closed := c.NotifyClose(make(chan *amqp.Error, 1))
	go func() {
		defer close(o.ended)
		o.reason = <-closed
	}()
	d.outlet = o
	d.topics = make(map[string]bool)
	return nil
}
