package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/bindings/rabbitmq"
	common "github.com/dapr/components-contrib/common/component/rabbitmq"
	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// maxCalls is how many calls of a binding wait for the server at the same time.
	maxCalls = 64
	// maxHeaders is the size limit of all headers, in bytes. The server closes the connection if they exceed one frame.
	maxHeaders = 128_000
	// minReconnectWait keeps a reconnectWaitInSeconds of 0 from using all CPU time while the server is away.
	minReconnectWait = 100 * time.Millisecond
)

// bindingSettings are the metadata of bindings.rabbitmq.
type bindingSettings struct {
	contrib.TLSProperties                `mapstructure:",squash"`
	Host, QueueName, ContentType         string
	ExternalSasl                         bool
	SaslExternal                         *bool // replaces ExternalSasl
	Durable, DeleteWhenUnused, Exclusive bool
	PrefetchCount                        int
	MaxPriority                          *uint64
	ReconnectWait                        time.Duration `mapstructure:"reconnectWaitInSeconds"`
}

type binding struct {
	log       logger.Logger
	settings  bindingSettings
	queueArgs amqp.Table
	// An exclusive queue belongs to the receiving connection.
	publishing, receiving *pool
	senders               chan *sender // the idle ones
	renewer               *renewer

	// wanted is closed by the first call of Read.
	wanted  chan struct{}
	want    sync.Once
	events  chan func(bindings.Handler) // each passes one event to a handler
	blocked rate.Sometimes
	// reader is nil before the first call of Read. It tells the block of the last call why no events arrive.
	reader atomic.Pointer[func(error)]

	stop    context.CancelFunc
	running sync.WaitGroup
}

// sender has a channel for one message at a time. So a message that the server refuses or returns concerns no other call.
type sender struct {
	channel  channel
	returned chan amqp.Return
}

// NewBinding returns the driver of bindings.rabbitmq. A call succeeds when the queue has the message, and
// a failed event returns to the queue after a pause.
func NewBinding(l logger.Logger) bindings.InputOutputBinding {
	b := &binding{
		log: l, senders: make(chan *sender, maxCalls), stop: func() {},
		wanted: make(chan struct{}), events: make(chan func(bindings.Handler)), blocked: rate.Sometimes{Interval: time.Minute},
	}
	for range maxCalls {
		b.senders <- new(sender)
	}
	return b
}

// Init connects to the server, and declares the queue.
func (b *binding) Init(ctx context.Context, m bindings.Metadata) error {
	if err := b.configure(m.Properties); err != nil {
		return err
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	c, err := b.declare(ctx)
	if err != nil {
		b.receiving.close()
		return err
	}
	ctx, b.stop = context.WithCancel(context.WithoutCancel(ctx))
	b.running.Go(func() { b.run(ctx, c) })
	return nil
}

func (b *binding) configure(properties map[string]string) error {
	s := &b.settings
	s.ReconnectWait = 5 * time.Second
	if err := kitmetadata.DecodeMetadata(properties, s); err != nil {
		return err
	}
	if broker.Setting(properties, "durable") == "" { // Dapr's default is false, which loses the messages in a restart of the server
		s.Durable = !s.Exclusive && !s.DeleteWhenUnused
	}
	switch {
	case s.Host == "" || s.QueueName == "":
		return errors.New("metadata host and queueName are required")
	case max(len(s.QueueName), len(s.ContentType)) > maxName:
		return fmt.Errorf("metadata queueName and contentType have at most %d bytes in RabbitMQ", maxName)
	}
	if err := checkPrefetch(s.PrefetchCount); err != nil {
		return err
	}
	// The arguments match Dapr's, so that both can declare the queue.
	b.queueArgs = amqp.Table{}
	ttl, expires, err := metadata.TryGetTTL(properties)
	if err != nil {
		return fmt.Errorf("metadata ttl: %w", err)
	}
	if expires {
		b.queueArgs[amqp.QueueMessageTTLArg] = min(ttl, maxTTL).Milliseconds()
	}
	if s.MaxPriority != nil {
		b.queueArgs[maxPriorityArg] = uint8(min(*s.MaxPriority, math.MaxUint8))
	}
	address, err := broker.ParseURL(s.Host)
	if err != nil {
		return fmt.Errorf("metadata host: %w", err)
	}
	server, err := newServer(address, s.TLSProperties)
	if err != nil {
		return err
	}
	server.external = *cmp.Or(s.SaslExternal, &s.ExternalSasl) && s.ClientCert != ""
	b.publishing = newPool(server)
	b.receiving = newPool(server)
	b.renewer = newRenewer(&mover{pool: b.publishing}, b.log)
	return nil
}

// declare returns a channel on which the queue is declared.
func (b *binding) declare(ctx context.Context) (channel, error) {
	c, err := b.receiving.channel(ctx)
	if err != nil {
		return c, err
	}
	s := &b.settings
	difference, err := b.receiving.declareQueue(ctx, s.QueueName, queueForm{s.Durable, s.DeleteWhenUnused, s.Exclusive, b.queueArgs})
	if err != nil {
		c.release()
	}
	warnOfQueue(b.log, s.QueueName, difference)
	return c, err
}

// run consumes the queue until ctx ends. After each loss it declares the queue again, because calls need it too.
func (b *binding) run(ctx context.Context, c channel) {
	for {
		err := b.consume(ctx, c)
		for err != nil {
			if ctx.Err() != nil {
				return
			}
			b.log.Warnf("cannot use the queue %s; trying again: %v", b.settings.QueueName, err)
			b.report(err)
			backoff.Sleep(ctx, max(b.settings.ReconnectWait, minReconnectWait))
			if ctx.Err() == nil {
				c, err = b.declare(ctx)
			}
		}
	}
}

// consume passes on the events of one channel, and says why that has ended. The consumer stays between the calls
// of Read, because the queue may be deleted when it has none.
func (b *binding) consume(ctx context.Context, c channel) error {
	defer c.release()
	select {
	case <-b.wanted:
	case <-c.NotifyClose(make(chan *amqp.Error, 1)): //nolint:errcheck // the next attempt to connect reports the cause
		return errLost
	case <-ctx.Done():
		return ctx.Err()
	}
	started, err := c.consume(b.settings.QueueName, b.settings.PrefetchCount)
	if err != nil {
		return err
	}
	b.report(nil)
	cause := c.watchLoss()
	var running sync.WaitGroup
	defer running.Wait()
	consuming, lost := context.WithCancel(ctx) // the server delivers the prefetched events again
	defer lost()
	others := b.renewer.filter(consuming, &running, b.settings.QueueName, b.settings.PrefetchCount, started.messages, lost)
	forEach(consuming, others, func(m *amqp.Delivery) { b.handle(ctx, m) })
	return cause()
}

func (b *binding) report(err error) {
	if report := b.reader.Load(); report != nil {
		(*report)(err)
	}
}

// Read implements bindings.InputBinding. It returns before it has subscribed.
func (b *binding) Read(ctx context.Context, handler bindings.Handler) error {
	b.reader.Store(new(func(err error) { driverreport.Report(ctx, b.settings.QueueName, err) }))
	b.want.Do(func() { close(b.wanted) })
	go func() {
		for ctx.Err() == nil {
			select {
			case pass := <-b.events:
				pass(handler)
			case <-ctx.Done():
			}
		}
	}()
	return nil
}

// handle waits until somebody reads, passes the event on, and responds to the server. Without a connection, the
// event arrives again.
func (b *binding) handle(ctx context.Context, m *amqp.Delivery) {
	event := &bindings.ReadResponse{Data: m.Body, ContentType: &m.ContentType, Metadata: make(map[string]string, len(m.Headers))}
	for name, value := range m.Headers {
		if text, ok := value.(string); ok {
			event.Metadata[url.QueryEscape(name)] = text // the name becomes that of an HTTP header
		}
	}
	result := make(chan error, 1)
	select {
	case b.events <- func(handler bindings.Handler) {
		_, err := handler(ctx, event)
		result <- err
	}:
	case <-ctx.Done():
		return
	}
	err := <-result
	if err == nil {
		_ = m.Ack(false)
		return
	}
	if !errors.Is(err, context.Canceled) {
		b.blocked.Do(func() {
			b.log.Warnf("the topic is blocked: an event of the queue %s fails, and RabbitMQ sends it again at once, so the queue waits for a second after each failure: %v", b.settings.QueueName, err)
		})
		backoff.Sleep(ctx, time.Second)
	}
	_ = m.Nack(false, true)
}

// Operations implements bindings.OutputBinding.
func (*binding) Operations() []bindings.OperationKind {
	return []bindings.OperationKind{bindings.CreateOperation}
}

// CheckCall implements binding.Checker.
func (*binding) CheckCall(metadata map[string]string) error {
	size := 0
	for name, value := range metadata {
		if len(name) > maxName {
			return fmt.Errorf("the name of a header in RabbitMQ has at most %d bytes", maxName)
		}
		if name == "CC" || name == "BCC" {
			return errors.New("the headers CC and BCC are for RabbitMQ itself")
		}
		size += len(name) + len(value) + 6 // their lengths, and the type
	}
	if size > maxHeaders {
		return fmt.Errorf("the headers of a message in RabbitMQ have at most %d bytes", maxHeaders)
	}
	var m amqp.Publishing
	common.ApplyMetadataToPublishing(metadata, &m)
	if max(len(m.ContentType), len(m.MessageId), len(m.CorrelationId), len(m.Type)) > maxName {
		return fmt.Errorf("contentType, messageID, correlationID and type have at most %d bytes in RabbitMQ", maxName)
	}
	return nil
}

// ContentTypeOf returns the content type that a call gives its message.
func (*binding) ContentTypeOf(req *bindings.InvokeRequest) string {
	contentType, _ := common.TryGetProperty(req.Metadata, common.MetadataKeyContentType)
	return contentType
}

// Invoke implements bindings.OutputBinding.
func (b *binding) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, ContentType: cmp.Or(b.settings.ContentType, "text/plain"), Body: req.Data, Headers: amqp.Table{}}
	for name, value := range req.Metadata {
		message.Headers[name] = value
	}
	common.ApplyMetadataToPublishing(req.Metadata, &message)
	var err error
	message.Expiration, err = expiration(req.Metadata)
	if err != nil {
		return nil, err
	}
	message.Priority, _, err = metadata.TryGetPriority(req.Metadata)
	if err != nil {
		return nil, err
	}
	select {
	case s := <-b.senders:
		defer func() { b.senders <- s }()
		return nil, b.send(ctx, s, message)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (b *binding) send(ctx context.Context, s *sender, message amqp.Publishing) error {
	if s.channel.Channel == nil || s.channel.IsClosed() {
		c, err := b.publishing.confirming(ctx)
		if err != nil {
			return err
		}
		s.channel = c
		s.returned = c.NotifyReturn(make(chan amqp.Return, 1))
	}
	confirmation, err := s.channel.PublishWithDeferredConfirmWithContext(ctx, "", b.settings.QueueName, true, false, message)
	if err != nil {
		return err
	}
	// The block does not wait beyond ctx. The sender does, or the next call would get this message's return.
	stored := confirmation.Wait()
	switch {
	case len(s.returned) > 0: // a return comes before its confirmation
		<-s.returned
		return fmt.Errorf("the queue %s does not exist any more", b.settings.QueueName)
	case !stored:
		return errors.New("the RabbitMQ server has not confirmed the message: it has refused it, or the connection is lost")
	}
	return nil
}

// Close implements io.Closer.
func (b *binding) Close() error {
	b.stop()
	b.publishing.close()
	b.running.Wait()
	b.receiving.close()
	return nil
}

// GetComponentMetadata returns the names of the settings.
func (b *binding) GetComponentMetadata() metadata.MetadataMap {
	return settingNames(library.NewRabbitMQ(b.log))
}
