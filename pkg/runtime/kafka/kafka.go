// Package kafka has the drivers of pubsub.kafka and bindings.kafka.
//
// The drivers of the component library change a map when a subscription begins or ends, while the
// other subscriptions read it. That can end the process. They can also end a new subscription
// together with an old one to the same topic. These drivers receive messages themselves, and use the
// library for everything else.
package kafka

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/dapr/components-contrib/bindings"
	bindingslibrary "github.com/dapr/components-contrib/bindings/kafka"
	client "github.com/dapr/components-contrib/common/component/kafka"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	pubsublibrary "github.com/dapr/components-contrib/pubsub/kafka"
	"github.com/dapr/kit/logger"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/unexported"
	block "github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

type pubSub struct {
	pubsub.PubSub
	receiver
	// maxMessage is the size above which the client refuses a message, in bytes.
	maxMessage int
}

// NewPubSub returns the driver of pubsub.kafka.
func NewPubSub(l logger.Logger) pubsub.PubSub {
	return &pubSub{PubSub: pubsublibrary.NewKafka(l), receiver: newReceiver(l)}
}

// Init connects to the brokers.
func (d *pubSub) Init(ctx context.Context, m pubsub.Metadata) (err error) {
	m.Properties, err = normalize(m.Properties)
	if err != nil {
		return err
	}
	if err := d.PubSub.Init(ctx, m); err != nil {
		return err
	}
	d.maxMessage = sarama.NewConfig().Producer.MaxMessageBytes
	if n, err := strconv.Atoi(block.Setting(m.Properties, "maxMessageBytes")); err == nil && n > 0 {
		d.maxMessage = n
	}
	return d.start(*unexported.Field[*client.Kafka](d.PubSub, "kafka"), m.Properties)
}

// normalize returns a copy of the settings that the library can take. It would keep the spaces in a list, and panic
// at an invalid expression.
func normalize(given map[string]string) (map[string]string, error) {
	all := block.WithDefaults(given, map[string]string{"dialTimeout": dialTimeout.String()})
	for _, name := range []string{"brokers", "topics", "oidcScopes"} {
		var items []string
		for item := range strings.SplitSeq(block.Setting(all, name), ",") {
			if trimmed := strings.TrimSpace(item); trimmed != "" {
				items = append(items, trimmed)
			}
		}
		if items != nil {
			block.Replace(all, name, strings.Join(items, ","))
		}
	}
	if _, err := regexp.Compile(block.Setting(all, "excludeHeaderMetaRegex")); err != nil {
		return nil, fmt.Errorf("excludeHeaderMetaRegex must be a regular expression: %w", err)
	}
	return all, nil
}

// Subscribe implements pubsub.PubSub. It returns before the consumer group has a new member.
func (d *pubSub) Subscribe(ctx context.Context, req pubsub.SubscribeRequest, handler pubsub.Handler) error {
	schema, err := client.GetValueSchemaType(req.Metadata)
	if err != nil {
		return err
	}
	d.subscribe(ctx, &subscription{schema: schema, handle: func(ctx context.Context, m *client.NewEvent) error {
		return handler(ctx, &pubsub.NewMessage{Topic: m.Topic, Data: m.Data, Metadata: m.Metadata})
	}}, req.Topic)
	return nil
}

// Behaviour implements the block's Declarer.
func (d *pubSub) Behaviour() block.Behaviour {
	return block.Behaviour{
		KeepsOrder: true, CheckTopic: checkTopic, Window: 1, MaxSize: func() int { return d.maxMessage }, MessageID: messageID,
		WindowReason: "an event fails or is slow, and Kafka has one position for each partition, so the later events of its partition wait; a deadLetterTopic avoids this",
	}
}

// messageID returns the position of a record. The time tells topics of the same name apart, and the hash tells records
// apart whose publisher has copied the position of another one into their headers.
func messageID(m *pubsub.NewMessage) string {
	if m.Metadata["__offset"] == "" {
		return ""
	}
	return fmt.Sprintf("%s %s %s %x", m.Metadata["__partition"], m.Metadata["__offset"], m.Metadata["__timestamp"], sha256.Sum256(m.Data))
}

var legalTopic = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

// checkTopic also protects the other topics: the receiver cannot join its group while the server refuses one.
func checkTopic(topic string, subscribe bool) error {
	switch {
	case !legalTopic.MatchString(topic) || topic == "." || topic == "..":
		return errors.New("a topic in Kafka has at most 249 of the characters a-z, A-Z, 0-9, dot, _ and -, and is more than one or two dots")
	case !subscribe && (topic == "__consumer_offsets" || topic == "__transaction_state"):
		return errors.New("the topics __consumer_offsets and __transaction_state are for Kafka itself")
	}
	return nil
}

// Close ends all subscriptions and closes the connections.
func (d *pubSub) Close() error {
	d.stop()
	return d.PubSub.Close()
}

// GetComponentMetadata returns the names of the settings.
func (d *pubSub) GetComponentMetadata() metadata.MetadataMap { return settings(d.PubSub) }

type binding struct {
	bindings.InputOutputBinding
	receiver
	publishTopic string
	blocked      rate.Sometimes
}

// NewBinding returns the driver of bindings.kafka.
func NewBinding(l logger.Logger) bindings.InputOutputBinding {
	return &binding{InputOutputBinding: bindingslibrary.NewKafka(l), receiver: newReceiver(l), blocked: rate.Sometimes{Interval: time.Minute}}
}

// Init connects to the brokers. Unless the settings say otherwise, an event is repeated until the app has processed it.
func (d *binding) Init(ctx context.Context, m bindings.Metadata) (err error) {
	m.Properties, err = normalize(m.Properties)
	if err != nil {
		return err
	}
	m.Properties = block.WithDefaults(m.Properties, map[string]string{"consumeRetryEnabled": "true", "backOffMaxElapsedTime": "0s"})
	d.publishTopic = m.Properties["publishTopic"]
	if err := d.InputOutputBinding.Init(ctx, m); err != nil {
		return err
	}
	return d.start(*unexported.Field[*client.Kafka](d.InputOutputBinding, "kafka"), m.Properties)
}

// CheckCall implements the block's Checker. A call cannot choose its topic, and any key is possible.
func (d *binding) CheckCall(map[string]string) error {
	if err := checkTopic(d.publishTopic, false); err != nil {
		return fmt.Errorf("the component's publishTopic %.100q is not possible: %w", d.publishTopic, err)
	}
	return nil
}

// Read implements bindings.InputBinding. It returns before the consumer group has a new member.
func (d *binding) Read(ctx context.Context, handler bindings.Handler) error {
	topics := slices.DeleteFunc(slices.Clone(*unexported.Field[[]string](d.InputOutputBinding, "topics")), func(topic string) bool {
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
	d.subscribe(ctx, &subscription{handle: func(ctx context.Context, m *client.NewEvent) error {
		_, err := handler(ctx, &bindings.ReadResponse{Data: m.Data, Metadata: m.Metadata})
		if err != nil && ctx.Err() == nil && !errors.Is(err, context.Canceled) && d.retries.MaxRetries != 0 {
			d.blocked.Do(func() {
				d.log.Warnf("the topic is blocked: an event of %s fails, and Kafka has one position for each partition, so the later events of its partition wait: %v", m.Topic, err)
			})
		}
		return err
	}}, topics...)
	return nil
}

// Close stops reading and closes the connections.
func (d *binding) Close() error {
	d.stop()
	return d.InputOutputBinding.Close()
}

// GetComponentMetadata returns the names of the settings.
func (d *binding) GetComponentMetadata() metadata.MetadataMap { return settings(d.InputOutputBinding) }

func settings(driver any) metadata.MetadataMap {
	names := driver.(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
	names[isolationSetting] = metadata.MetadataField{Type: "string"}
	return names
}
