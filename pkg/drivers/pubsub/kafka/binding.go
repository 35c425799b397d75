package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	"golang.org/x/time/rate"

	bindingblock "github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

type binding struct {
	driver
	publishTopic string
	topics       []string
	blocked      rate.Sometimes
}

var _ bindingblock.Durable = (*binding)(nil)

// NewBinding returns the driver of bindings.kafka.
func NewBinding(l logger.Logger) bindings.InputOutputBinding {
	return &binding{driver: driver{log: l}, blocked: rate.Sometimes{Interval: time.Minute}}
}

// Init connects to the brokers. Unless the settings say otherwise, an event is repeated until the app has processed it.
func (d *binding) Init(ctx context.Context, m bindings.Metadata) error {
	d.publishTopic = m.Properties["publishTopic"]
	d.topics = splitList(broker.Setting(m.Properties, "topics"))
	return d.open(ctx, broker.WithDefaults(m.Properties, map[string]string{"backOffMaxElapsedTime": "0s"}))
}

// Operations implements bindings.OutputBinding.
func (d *binding) Operations() []bindings.OperationKind {
	return []bindings.OperationKind{bindings.CreateOperation}
}

// CheckCall implements the block's Checker. A call cannot choose its topic, and any key is possible.
func (d *binding) CheckCall(map[string]string) error {
	if err := checkTopic(d.publishTopic, false); err != nil {
		return fmt.Errorf("the component's publishTopic %.100q is not possible: %w", d.publishTopic, err)
	}
	return nil
}

// Invoke implements bindings.OutputBinding.
func (d *binding) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	return nil, d.publish(ctx, d.publishTopic, req.Data, req.Metadata)
}

// ContentTypeOf returns the header content-type that a call gives its record.
func (*binding) ContentTypeOf(req *bindings.InvokeRequest) string {
	return broker.Setting(req.Metadata, "content-type")
}

// KeepsUnreadEvents implements the block's Durable. Other replicas get a partition only if this one leaves the group.
func (*binding) KeepsUnreadEvents() {}

// Read implements bindings.InputBinding. It returns before the consumer group has a new member.
func (d *binding) Read(ctx context.Context, handler bindings.Handler) error {
	topics := slices.DeleteFunc(slices.Clone(d.topics), func(topic string) bool {
		err := checkTopic(topic, true)
		if err != nil {
			d.log.Errorf("the app gets no events of the topic %.100q: %v", topic, err)
		}
		return err != nil
	})
	if len(topics) == 0 {
		d.log.Warn("the app gets no events: the component's metadata has no topics")
		return nil
	}
	return d.receiver.subscribe(ctx, &subscription{batchSize: 1, handle: oneByOne(func(ctx context.Context, m *pubsub.NewMessage) error {
		_, err := handler(ctx, &bindings.ReadResponse{Data: m.Data, Metadata: m.Metadata})
		failed := err != nil && ctx.Err() == nil && !errors.Is(err, context.Canceled)
		if failed && d.settings.retries.MaxRetries != 0 {
			d.blocked.Do(func() {
				d.log.Warnf("the topic is blocked: an event of %s fails, and Kafka has one position for each partition, so the later events of its partition wait: %v", m.Topic, err)
			})
		}
		return err
	})}, topics...)
}
