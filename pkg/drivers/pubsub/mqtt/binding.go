package mqtt

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/bindings/mqtt3"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// bindingQoS is fixed, as in the library.
const bindingQoS = 1

// binding lets the library's driver check the metadata, and has its client IDs. Both connect at their first use.
type binding struct {
	*library.MQTT
	log      logger.Logger
	settings struct {
		contrib.TLSProperties  `mapstructure:",squash"`
		URL, ConsumerID, Topic string
		Retain, CleanSession   bool
		BackOffMaxRetries      int
	}
	producer, consumer *link
	reading            sync.Mutex // is held while the consumer is in use
	blocked            rate.Sometimes
}

// NewBinding returns the driver of bindings.mqtt3.
func NewBinding(l logger.Logger) bindings.InputOutputBinding {
	return &binding{MQTT: library.NewMQTT(l).(*library.MQTT), log: l, blocked: rate.Sometimes{Interval: time.Minute}}
}

// Init checks the metadata.
func (b *binding) Init(ctx context.Context, m bindings.Metadata) error {
	if err := b.MQTT.Init(ctx, m); err != nil {
		return err
	}
	s := &b.settings
	s.BackOffMaxRetries = -1
	if err := kitmetadata.DecodeMetadata(m.Properties, s); err != nil {
		return err
	}
	d := driver{settings: settings{TLSProperties: s.TLSProperties, URL: s.URL, ConsumerID: s.ConsumerID, QoS: bindingQoS}}
	if err := d.configure(); err != nil {
		return err
	}
	b.producer = d.newLink(s.ConsumerID+"-producer", s.CleanSession)
	b.consumer = d.newLink(s.ConsumerID+"-consumer", s.CleanSession)
	return nil
}

// CheckCall implements the block's Checker.
func (b *binding) CheckCall(metadata map[string]string) error {
	topic := cmp.Or(metadata["topic"], b.settings.Topic)
	if err := checkTopic(topic, false); err != nil {
		return fmt.Errorf("topic %.100q is not possible: %w", topic, err)
	}
	return nil
}

// Invoke returns when the server has confirmed the message.
func (b *binding) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	conn, err := b.producer.connect(ctx)
	if err != nil {
		return nil, err
	}
	token, err := conn.send(ctx, cmp.Or(req.Metadata["topic"], b.settings.Topic), bindingQoS, b.settings.Retain, req.Data)
	if err != nil {
		return nil, err
	}
	return nil, conn.wait(ctx, token)
}

// Read implements bindings.InputBinding. It returns before it has subscribed.
func (b *binding) Read(ctx context.Context, handler bindings.Handler) error {
	if err := checkTopic(b.settings.Topic, true); err != nil {
		return fmt.Errorf("metadata topic: %w", err)
	}
	reconnect := resiliency.Persistent
	reconnect.OnRetry = func(err error, _ time.Duration) {
		b.log.Errorf("cannot receive events; trying again: %v", err)
		driverreport.Report(ctx, b.settings.Topic, err)
	}
	b.reading.Lock()
	go func() {
		defer b.reading.Unlock()
		_ = resiliency.Do(ctx, reconnect, func(ctx context.Context) error { return b.receive(ctx, handler) }) // it ends with ctx
	}()
	return nil
}

// receive passes on the events of one connection. The server sends those that are not acknowledged to the next one.
func (b *binding) receive(ctx context.Context, handler bindings.Handler) error {
	conn, err := b.consumer.connect(ctx)
	if err != nil {
		return err
	}
	defer b.consumer.close()
	topic := b.settings.Topic
	if err := conn.subscribe(ctx, topic, bindingQoS); err != nil {
		return fmt.Errorf("subscribe to the topic %s: %w", topic, err)
	}
	driverreport.Report(ctx, topic, nil)
	retries := resiliency.Persistent
	if n := b.settings.BackOffMaxRetries; n >= 0 {
		retries = resiliency.Policy{MaxRetries: n, Wait: resiliency.Constant(5 * time.Second)}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	var open atomic.Int32 // events that are not acknowledged
	failed := func(err error) {
		if n := open.Load(); n >= window && ctx.Err() == nil {
			b.blocked.Do(func() {
				b.log.Warnf("the topic is blocked: %d events of %s fail or are slow. MQTT cannot hand an event back, and a server sends no more while its limit of "+
					"unacknowledged events is reached (max_inflight_messages of mosquitto is %d): %v", n, topic, window, err)
			})
		}
	}
	for event, err := range conn.events(ctx, topic, false) {
		if err != nil {
			return err
		}
		open.Add(1)
		if !matches(topic, event.Topic) {
			failed(fmt.Errorf("the stored session has a subscription to %s from an earlier topic; choose another consumerID", event.Topic))
			continue
		}
		running.Go(func() {
			err := resiliency.Do(ctx, retries, func(ctx context.Context) error {
				_, err := handler(ctx, &bindings.ReadResponse{Data: event.Data, Metadata: map[string]string{"topic": event.Topic}})
				if err != nil {
					failed(err)
				}
				return err
			})
			if err == nil {
				open.Add(-1)
				_ = event.Acknowledge() // without a connection, it arrives again
			}
		})
	}
	running.Wait()
	return nil
}

// Close closes the connections. The context of Read has ended.
func (b *binding) Close() error {
	b.reading.Lock()
	defer b.reading.Unlock()
	if b.producer != nil {
		b.producer.close()
	}
	return nil
}
