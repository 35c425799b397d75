package library

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"sync"

	"github.com/Azure/go-amqp"
	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	solace "github.com/dapr/components-contrib/pubsub/solace/amqp"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var amqpSessionField = unexported.Declare[*amqp.Session]("session", unexported.MadeBy(solace.NewAMQPPubsub))

// NewAMQP returns the driver of pubsub.amqp, for any broker that speaks AMQP 1.0. The library has that protocol only with
// the addresses of Solace, so its driver makes the connection, and this one sends and receives.
func NewAMQP(l logger.Logger) contrib.PubSub {
	description := Description{OwnDriver: true, LosesFailed: true, Behaviour: amqpBehaviour}
	return description.Wrap(func(l logger.Logger) contrib.PubSub { return &amqpDriver{log: l} })(l)
}

func amqpBehaviour(settings map[string]string) broker.Behaviour {
	name := rule(`^[^[:cntrl:]]{1,250}$`, "", "a topic in AMQP has at most 250 characters and no control character")
	protected := broker.Setting(settings, "protectedTopics") != ""
	var s amqpSettings
	_ = kitmetadata.DecodeMetadata(settings, &s) // Init reports the error
	return broker.Behaviour{
		KeepsOrder: true, Window: 1, WindowReason: "an event fails or is slow, and the driver delivers one event at a time; a deadLetterTopic avoids this",
		CheckTopic: func(topic string, subscribe bool) error {
			ambiguous := strings.ContainsAny(topic, ":*#>") || s.isAddress(topic)
			if protected && ambiguous {
				return errors.New("with protectedTopics, a topic in AMQP must not have a wildcard, a colon or an address prefix, which could stand for a protected one")
			}
			return name(topic, subscribe)
		},
	}
}

// amqpSettings are those that the library's driver lacks.
type amqpSettings struct {
	TopicPrefix      string `mapstructure:"topicAddressPrefix"`
	QueuePrefix      string `mapstructure:"queueAddressPrefix"`
	Durable          bool   `mapstructure:"durableMessages"`
	CopiesProperties bool   `mapstructure:"applicationPropertiesFromMetadata"`
}

// isAddress reports whether a topic already has one of the prefixes.
func (s amqpSettings) isAddress(topic string) bool {
	has := func(prefix string) bool { return prefix != "" && strings.HasPrefix(topic, prefix) }
	return has(s.TopicPrefix) || has(s.QueuePrefix)
}

func (s amqpSettings) address(topic string) string {
	if s.isAddress(topic) {
		return topic
	}
	if queue, ok := strings.CutPrefix(topic, "queue:"); ok {
		return s.QueuePrefix + queue
	}
	return s.TopicPrefix + strings.TrimPrefix(topic, "topic:")
}

func (s amqpSettings) message(e contrib.BulkMessageEntry) *amqp.Message {
	m := amqp.NewMessage(e.Event)
	if s.Durable {
		const defaultPriority = 4 // of the protocol
		m.Header = &amqp.MessageHeader{Durable: true, Priority: defaultPriority}
	}
	if !s.CopiesProperties {
		return m
	}
	m.ApplicationProperties = make(map[string]any)
	for name, value := range e.Metadata {
		_, overrides := events.OverriddenField(name)
		forSidecar := name == metadata.TTLInSecondsMetadataKey || name == metadata.RawPayloadKey || overrides
		if name == "subject" {
			m.Properties = &amqp.MessageProperties{Subject: &value}
		} else if !forSidecar {
			m.ApplicationProperties[name] = value
		}
	}
	return m
}

type amqpDriver struct {
	amqpSettings
	log      logger.Logger
	metadata contrib.Metadata

	mu sync.Mutex
	// connected is the library's driver. It is nil after a lost connection.
	connected contrib.PubSub
	closed    bool
}

// Init implements contrib.PubSub.
func (d *amqpDriver) Init(ctx context.Context, m contrib.Metadata) error {
	d.metadata = m
	d.Durable = true // a broker may lose other events in its restart
	if err := kitmetadata.DecodeMetadata(m.Properties, &d.amqpSettings); err != nil {
		return err
	}
	_, err := d.session(ctx)
	return err
}

// session connects if the driver has no connection.
func (d *amqpDriver) session(ctx context.Context) (*amqp.Session, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, errors.New("the component is closed")
	}
	if d.connected == nil {
		fresh := solace.NewAMQPPubsub(d.log)
		if err := initDriver(ctx, fresh, d.metadata); err != nil {
			return nil, err
		}
		d.connected = fresh
	}
	return sessionOf(d.connected), nil
}

func sessionOf(driver contrib.PubSub) *amqp.Session {
	return *amqpSessionField.Of(driver)
}

// forget lets the next call connect again, unless another one has done so.
func (d *amqpDriver) forget(lost *amqp.Session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.connected != nil && sessionOf(d.connected) == lost {
		component.CloseFailed(d.connected)
		d.connected = nil
	}
}

// Publish implements contrib.PubSub.
func (d *amqpDriver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	_, err := d.BulkPublish(ctx, &contrib.BulkPublishRequest{Topic: req.Topic, Entries: []contrib.BulkMessageEntry{{Event: req.Data, Metadata: req.Metadata}}})
	return err
}

// BulkPublish implements contrib.BulkPublisher.
func (d *amqpDriver) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (contrib.BulkPublishResponse, error) {
	errs := make([]error, len(req.Entries))
	session, err := d.session(ctx)
	if err != nil {
		failAll(errs, err)
		return bulkResult(req, errs)
	}
	var messages []*amqp.Message
	for _, e := range req.Entries {
		messages = append(messages, d.message(e))
	}
	sendAMQP(ctx, session, d.address(req.Topic), messages, errs)
	all := errors.Join(errs...)
	_, noConnection := errors.AsType[*amqp.ConnError](all)
	_, noSession := errors.AsType[*amqp.SessionError](all)
	if noConnection || noSession {
		d.forget(session)
	}
	return bulkResult(req, errs)
}

// Subscribe implements contrib.PubSub.
func (d *amqpDriver) Subscribe(ctx context.Context, req contrib.SubscribeRequest, handler contrib.Handler) error {
	session, err := d.session(ctx)
	if err != nil {
		return err
	}
	return receiveAMQP(ctx, session, d.address(req.Topic), handler)
}

// Features implements contrib.PubSub.
func (*amqpDriver) Features() []contrib.Feature { return nil }

// GetComponentMetadata returns the names of the settings.
func (d *amqpDriver) GetComponentMetadata() metadata.MetadataMap {
	names := (&driver{PubSub: solace.NewAMQPPubsub(d.log)}).GetComponentMetadata()
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[amqpSettings](), &names, metadata.PubSubType) // fails only without a struct
	return names
}

// Close implements contrib.PubSub.
func (d *amqpDriver) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	if d.connected == nil {
		return nil
	}
	return d.connected.Close()
}
