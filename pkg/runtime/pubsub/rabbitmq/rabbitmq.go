// Package rabbitmq is the driver of pubsub.rabbitmq.
//
// The driver of the component library reports an event as published if the connection is lost
// before the server has it. This one publishes over a connection of its own, and waits until the
// server has stored the event. It also reads events itself, because the library's driver can only put a
// failed one back at the head of its queue.
package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"sync"
	"time"

	common "github.com/dapr/components-contrib/common/component/rabbitmq"
	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	library "github.com/dapr/components-contrib/pubsub/rabbitmq"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

// settings are the component's metadata.
type settings struct {
	contrib.TLSProperties `mapstructure:",squash"`
	ConnectionString      string
	Protocol              string
	Hostname              string
	Username              string
	Password              string
	SaslExternal          bool
	ClientName            string
	HeartBeat             time.Duration
	ExchangeKind          string
	Durable               bool
	DeletedWhenUnused     bool
	DeliveryMode          uint8
	PublisherConfirm      bool

	ConsumerID                         string
	ConcurrencyMode                    contrib.ConcurrencyMode
	PrefetchCount                      int
	AutoAck                            bool
	EnableDeadLetter                   bool
	MaxLen, MaxLenBytes                int64
	PublishMessagePropertiesToMetadata bool
}

// driver lets the library's driver check the metadata.
type driver struct {
	contrib.PubSub
	settings
	expiration string // of events without one, in milliseconds

	mu      sync.Mutex
	conn    *amqp.Connection
	channel *amqp.Channel
	topics  map[string]bool // those that the channel has declared
}

// New returns the driver.
func New(l logger.Logger) contrib.PubSub { return &driver{PubSub: library.NewRabbitMQ(l)} }

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) error {
	if err := d.PubSub.Init(ctx, m); err != nil { // it checks the metadata
		return err
	}
	d.settings = settings{
		Protocol: "amqp", Hostname: "localhost", HeartBeat: 10 * time.Second, ExchangeKind: amqp.ExchangeFanout,
		Durable: true, DeletedWhenUnused: true, DeliveryMode: amqp.Persistent, PublisherConfirm: true,
	}
	d.expiration = expiration(m.Properties)
	// Without a prefetchCount, the sidecar would get all waiting events at once.
	return kitmetadata.DecodeMetadata(pubsub.WithDefaults(m.Properties, map[string]string{"prefetchCount": "100"}), &d.settings)
}

// Behaviour implements pubsub.Declarer.
func (d *driver) Behaviour() pubsub.Behaviour {
	b := pubsub.Behaviour{Redelivery: pubsub.Counted, KeepsOrder: true, Parallel: d.PrefetchCount, CheckTopic: d.checkTopic}
	b.Durable = !d.DeletedWhenUnused && !d.AutoAck
	if d.PrefetchCount > 0 {
		b.ParallelSetting = "prefetchCount"
		b.Window = d.PrefetchCount
		b.WindowReason = fmt.Sprintf("%d events are slow or wait for an earlier one, which is the limit prefetchCount", d.PrefetchCount)
	}
	if d.ConcurrencyMode == contrib.Single {
		b.Parallel = 1
		b.ParallelSetting = contrib.ConcurrencyKey
	}
	return b
}

func expiration(properties map[string]string) string {
	if ttl, ok, err := metadata.TryGetTTL(properties); ok && err == nil {
		return strconv.FormatInt(ttl.Milliseconds(), 10)
	}
	return ""
}

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() metadata.MetadataMap {
	return d.PubSub.(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}

// Publish implements contrib.PubSub.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	err := d.publish(ctx, req)
	if errors.Is(err, amqp.ErrClosed) {
		// The server closes the channel if the topic was deleted with its last queue.
		err = d.publish(ctx, req)
	}
	return err
}

func (d *driver) publish(ctx context.Context, req *contrib.PublishRequest) error {
	channel, err := d.open(ctx, req.Topic)
	if err != nil {
		return err
	}
	message := amqp.Publishing{
		ContentType: "text/plain", Body: req.Data, DeliveryMode: d.DeliveryMode, Expiration: cmp.Or(expiration(req.Metadata), d.expiration),
	}
	message.Priority, _, err = metadata.TryGetPriority(req.Metadata)
	if err != nil {
		return err
	}
	common.ApplyMetadataToPublishing(req.Metadata, &message)
	key := req.Metadata["routingKey"]
	if max(len(key), len(message.ContentType), len(message.MessageId), len(message.CorrelationId), len(message.Type)) > maxName {
		return fmt.Errorf("routingKey, contentType, messageID, correlationID and type have at most %d bytes in RabbitMQ", maxName)
	}
	message.Headers = amqp.Table{}
	for _, name := range pubsub.ContextHeaders {
		if value := req.Metadata[name]; value != "" && len(value) <= maxHeader {
			message.Headers[name] = value
		}
	}
	return store(ctx, channel, req.Topic, key, false, message)
}

// store publishes a message, and waits for the server if the channel has confirmations.
func store(ctx context.Context, channel *amqp.Channel, exchange, key string, mandatory bool, message amqp.Publishing) error {
	stored, err := channel.PublishWithDeferredConfirmWithContext(ctx, exchange, key, mandatory, false, message)
	if err != nil || stored == nil {
		return err
	}
	ok, err := stored.WaitContext(ctx)
	switch {
	case err != nil || ok:
		return err
	case channel.IsClosed():
		return fmt.Errorf("the server has not confirmed the event: %w", amqp.ErrClosed)
	}
	return errors.New("the server has refused the event")
}

// open returns a channel on which the topic is declared.
func (d *driver) open(ctx context.Context, topic string) (*amqp.Channel, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if ctx.Err() != nil { // another call has waited for the server in the meantime
		return nil, ctx.Err()
	}
	if d.channel == nil || d.channel.IsClosed() {
		channel, err := d.newChannel(d.PublisherConfirm)
		if err != nil {
			return nil, err
		}
		d.channel = channel
		d.topics = make(map[string]bool)
	}
	if d.topics[topic] {
		return d.channel, nil
	}
	// The server closes the channel if it refuses the topic. Other events must not be on their way there.
	once, err := d.conn.Channel()
	if err != nil {
		return nil, err
	}
	defer once.Close()
	if err := d.declare(once, topic); err != nil {
		return nil, err
	}
	if len(d.topics) >= maxDeclared {
		clear(d.topics)
	}
	d.topics[topic] = true
	return d.channel, nil
}

const (
	// maxDeclared is how many topics the driver remembers.
	maxDeclared = 10_000
	// maxHeader is the size limit of W3C's baggage, in bytes. The server closes the connection after much larger headers.
	maxHeader = 8192
)

func (d *driver) declare(channel *amqp.Channel, topic string) error {
	return channel.ExchangeDeclare(topic, d.ExchangeKind, d.Durable, d.DeletedWhenUnused, false, false, nil)
}

// newChannel opens a channel of the connection for publishing. The caller holds the lock.
func (d *driver) newChannel(confirm bool) (channel *amqp.Channel, err error) {
	if d.conn == nil || d.conn.IsClosed() {
		d.conn, err = d.dial()
		if err != nil {
			return nil, err
		}
	}
	channel, err = d.conn.Channel()
	if err == nil && confirm {
		err = channel.Confirm(false)
	}
	return channel, err
}

func (d *driver) dial() (*amqp.Connection, error) {
	tls, err := contrib.ConvertTLSPropertiesToTLSConfig(d.TLSProperties)
	if err != nil {
		return nil, err
	}
	c := amqp.Config{
		Heartbeat: d.HeartBeat, Locale: "en_US", TLSClientConfig: tls, Properties: amqp.NewConnectionProperties(),
		Dial: amqp.DefaultDial(5 * time.Second),
	}
	if d.ClientName != "" {
		c.Properties.SetClientConnectionName(d.ClientName)
	}
	if d.SaslExternal {
		c.SASL = []amqp.Authentication{&amqp.ExternalAuth{}}
	}
	server := url.URL{Scheme: d.Protocol, Host: d.Hostname}
	if d.Username != "" {
		server.User = url.UserPassword(d.Username, d.Password)
	}
	return amqp.DialConfig(cmp.Or(d.ConnectionString, server.String()), c)
}

// Close closes all connections.
func (d *driver) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conn != nil {
		_ = d.conn.Close() // it fails if the connection was lost
	}
	closed := make(chan error, 1)
	go func() { closed <- d.PubSub.Close() }()
	select {
	case err := <-closed:
		return err
	case <-time.After(closeTimeout):
		return errors.New("rabbitmq: the connection does not close")
	}
}

// closeTimeout limits Close. After a lost connection, the client can wait forever for an answer of the
// server.
const closeTimeout = 10 * time.Second
