package library

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/rabbitmq"
	common "github.com/dapr/components-contrib/common/component/rabbitmq"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	kitstrings "github.com/dapr/kit/strings"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/backoff"
)

const (
	// rabbitChannels is how many calls of a binding wait for the server at the same time.
	rabbitChannels = 64
	// rabbitName is the size limit of a name, in bytes.
	rabbitName = 255
	// rabbitHeaders is the size limit of all headers, in bytes. The server closes the connection if they exceed one frame.
	rabbitHeaders = 128_000
)

// NewRabbitMQ returns the driver of bindings.rabbitmq. A call succeeds when the queue has the message, and
// a failed event returns to the queue after a pause. The library's driver waits for neither.
func NewRabbitMQ(l logger.Logger) bindings.InputOutputBinding {
	r := &rabbit{
		InputOutputBinding: rabbitmq.NewRabbitMQ(l), log: l, blocked: rate.Sometimes{Interval: time.Minute},
		events: make(chan func(bindings.Handler)), senders: make(chan *sender, rabbitChannels),
	}
	for range rabbitChannels {
		r.senders <- new(sender)
	}
	return r
}

type rabbit struct {
	bindings.InputOutputBinding
	log      logger.Logger
	settings struct {
		pubsub.TLSProperties `mapstructure:",squash"`
		Host, QueueName      string
		ExternalSasl         bool
	}

	reading sync.Once
	events  chan func(bindings.Handler) // each passes one event to a handler
	blocked rate.Sometimes

	senders chan *sender // the idle ones
	mu      sync.Mutex
	conn    *amqp.Connection // for calls
}

// sender has a channel for one message at a time. So a message that the server refuses or returns concerns no other call.
type sender struct {
	channel  *amqp.Channel
	returned chan amqp.Return
}

// Init implements binding.Driver.
func (r *rabbit) Init(ctx context.Context, m bindings.Metadata) error {
	if err := kitmetadata.DecodeMetadata(m.Properties, &r.settings); err != nil {
		return err
	}
	if len(r.settings.QueueName) > rabbitName {
		return fmt.Errorf("metadata queueName: a name in RabbitMQ has at most %d bytes", rabbitName)
	}
	if external := m.Properties["saslExternal"]; external != "" {
		r.settings.ExternalSasl = kitstrings.IsTruthy(external)
	}
	return r.InputOutputBinding.Init(ctx, m)
}

// Read implements bindings.InputBinding. The library's driver never cancels a consumer, which would keep
// its share of the events from the next one. So all calls of Read use the same.
func (r *rabbit) Read(ctx context.Context, handler bindings.Handler) (err error) {
	go func() {
		for ctx.Err() == nil {
			select {
			case pass := <-r.events:
				pass(handler)
			case <-ctx.Done():
			}
		}
	}()
	r.reading.Do(func() { err = r.InputOutputBinding.Read(context.WithoutCancel(ctx), r.handle) })
	return err
}

// handle waits until somebody reads, and passes the event on. The context ends with the driver.
func (r *rabbit) handle(ctx context.Context, event *bindings.ReadResponse) ([]byte, error) {
	result := make(chan error, 1)
	select {
	case r.events <- func(handler bindings.Handler) {
		_, err := handler(ctx, event)
		result <- err
	}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	err := <-result
	if err == nil || errors.Is(err, context.Canceled) {
		return nil, err
	}
	r.blocked.Do(func() {
		r.log.Warnf("the topic is blocked: an event of the queue %s fails, and RabbitMQ sends it again at once, so the queue waits for a second after each failure: %v", r.settings.QueueName, err)
	})
	backoff.Sleep(ctx, time.Second)
	return nil, err
}

// CheckCall implements binding.Checker.
func (*rabbit) CheckCall(metadata map[string]string) error {
	size := 0
	for name, value := range metadata {
		if len(name) > rabbitName {
			return fmt.Errorf("the name of a header in RabbitMQ has at most %d bytes", rabbitName)
		}
		if name == "CC" || name == "BCC" {
			return errors.New("the headers CC and BCC are for RabbitMQ itself")
		}
		size += len(name) + len(value) + 6 // their lengths, and the type
	}
	if size > rabbitHeaders {
		return fmt.Errorf("the headers of a message in RabbitMQ have at most %d bytes", rabbitHeaders)
	}
	var m amqp.Publishing
	common.ApplyMetadataToPublishing(metadata, &m)
	if max(len(m.ContentType), len(m.MessageId), len(m.CorrelationId), len(m.Type)) > rabbitName {
		return fmt.Errorf("contentType, messageID, correlationID and type have at most %d bytes in RabbitMQ", rabbitName)
	}
	return nil
}

// Invoke implements bindings.OutputBinding.
func (r *rabbit) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, ContentType: "text/plain", Body: req.Data, Headers: amqp.Table{}}
	for name, value := range req.Metadata {
		message.Headers[name] = value
	}
	common.ApplyMetadataToPublishing(req.Metadata, &message)
	ttl, expires, err := metadata.TryGetTTL(req.Metadata)
	if err != nil {
		return nil, err
	}
	if expires {
		message.Expiration = strconv.FormatInt(ttl.Milliseconds(), 10)
	}
	if message.Priority, _, err = metadata.TryGetPriority(req.Metadata); err != nil {
		return nil, err
	}
	select {
	case s := <-r.senders:
		defer func() { r.senders <- s }()
		return nil, r.send(ctx, s, message)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *rabbit) send(ctx context.Context, s *sender, message amqp.Publishing) error {
	if s.channel == nil || s.channel.IsClosed() {
		channel, err := r.newChannel(ctx)
		if err != nil {
			return err
		}
		s.channel, s.returned = channel, channel.NotifyReturn(make(chan amqp.Return, 1))
	}
	confirmation, err := s.channel.PublishWithDeferredConfirmWithContext(ctx, "", r.settings.QueueName, true, false, message)
	if err != nil {
		return err
	}
	// The block does not wait beyond ctx. The sender does, or the next call would get this message's return.
	stored := confirmation.Wait()
	switch {
	case len(s.returned) > 0: // a return comes before its confirmation
		<-s.returned
		return fmt.Errorf("the queue %s does not exist any more", r.settings.QueueName)
	case !stored:
		return errors.New("the RabbitMQ server has not confirmed the message: it has refused it, or the connection is lost")
	}
	return nil
}

func (r *rabbit) newChannel(ctx context.Context) (*amqp.Channel, error) {
	conn, err := r.connect(ctx)
	if err != nil {
		return nil, err
	}
	channel, err := conn.Channel() // without the lock: a server that is short of memory does not answer
	if err == nil {
		err = channel.Confirm(false)
	}
	return channel, err
}

func (r *rabbit) connect(ctx context.Context) (_ *amqp.Connection, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ctx.Err() != nil { // another call has waited for the server in the meantime
		return nil, ctx.Err()
	}
	if r.conn == nil || r.conn.IsClosed() {
		r.conn, err = r.dial()
	}
	return r.conn, err
}

// dial logs in as the library's driver does, which uses certificates only if it has all three.
func (r *rabbit) dial() (_ *amqp.Connection, err error) {
	s, config := r.settings, amqp.Config{Locale: "en_US", Dial: amqp.DefaultDial(5 * time.Second)}
	if s.CACert != "" && s.ClientCert != "" && s.ClientKey != "" {
		if config.TLSClientConfig, err = pubsub.ConvertTLSPropertiesToTLSConfig(s.TLSProperties); err != nil {
			return nil, err
		}
		if s.ExternalSasl {
			config.SASL = []amqp.Authentication{&amqp.ExternalAuth{}}
		}
	}
	return amqp.DialConfig(s.Host, config)
}

// Close implements io.Closer.
func (r *rabbit) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conn != nil {
		_ = r.conn.CloseDeadline(time.Now().Add(time.Second)) // it fails if the connection was lost
	}
	return r.InputOutputBinding.Close()
}

// GetComponentMetadata returns the names of the settings.
func (r *rabbit) GetComponentMetadata() metadata.MetadataMap { return settings(r.InputOutputBinding) }
