package brokers

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/kafka"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestKafka(t *testing.T) {
	t.Parallel()
	cable, silent := servers.ApacheKafkaWithTwoCables(t)
	b := brokerOf("pubsub.kafka", map[string]string{"brokers": cable.Address, "authType": "none", "initialOffset": "oldest"})
	b.Disconnect = cable.Replug
	b.Meter = cable
	b.Blocks = true
	b.OrderedBatches = true
	b.Refused = &envelope.Event{Metadata: map[string]string{"partitionNumber": "first"}}
	b.SmallTopic = "small"
	kafkatest.CreateTopic(t, cable.Address, kmsg.CreateTopicsRequestTopic{
		Topic: b.SmallTopic, NumPartitions: 1, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "max.message.bytes", Value: new("10000")}},
	})
	route := map[string]string{"brokers": silent.Address, "readTimeout": "10m"}
	binding := kafka.NewBinding(telemetry.ForDriver(telemetry.Discard()))
	own := broker.WithDefaults(route, map[string]string{"topics": "silent-binding", "publishTopic": "silent-binding"})
	require.NoError(t, binding.Init(t.Context(), bindings.Metadata{Base: kafkaSettings(silent.Address, own)}))
	t.Cleanup(func() { require.NoError(t, binding.Close()) })
	b.Silent = &pubsubtest.SilentRoute{Settings: route, Forget: silent.Forget, Binding: binding}
	b.Durable = true
	pubsubtest.Run(t, b)
}

// kafkaSettings returns the settings for the server at the address, with those of a test.
func kafkaSettings(address string, own map[string]string) metadata.Base {
	all := map[string]string{"brokers": address, "authType": "none", "initialOffset": "oldest", "consumerGroup": "app", "backOffDuration": "1ms"}
	maps.Copy(all, own)
	return metadata.Base{Properties: all}
}

func next[T any](t *testing.T, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(time.Minute):
		t.Fatal("nothing arrives")
	}
	return value
}

// Settings of bindings.kafka: brokers, topics, publishTopic, consumeRetryEnabled.
func TestKafkaBindingSettings(t *testing.T) {
	t.Parallel()
	for retries, want := range map[string][]string{"true": {"bad", "bad", "good"}, "false": {"bad", "good"}} {
		address, _ := kafkatest.Broker(t, "first", "second")
		d := kafka.NewBinding(telemetry.ForDriver(telemetry.Discard()))
		require.NoError(t, d.Init(t.Context(), bindings.Metadata{Base: kafkaSettings(address, map[string]string{
			"brokers": " " + address + ", " + address, "topics": "first, second,", "publishTopic": "second",
			"consumeRetryEnabled": retries,
		})}))
		for _, data := range []string{"bad", "good"} {
			_, err := d.Invoke(t.Context(), &bindings.InvokeRequest{Data: []byte(data), Metadata: map[string]string{"partitionKey": "same"}})
			require.NoError(t, err)
		}
		events := make(chan string, 10)
		failure := errors.New("the first attempt fails")
		require.NoError(t, d.Read(t.Context(), func(_ context.Context, m *bindings.ReadResponse) ([]byte, error) {
			events <- string(m.Data)
			err := failure
			failure = nil
			return nil, err
		}))
		for _, data := range want {
			require.Equal(t, data, next(t, events), "consumeRetryEnabled: "+retries)
		}
		require.NoError(t, d.Close())
	}
}

func TestKafkaGoesOnAtTheFirstFailureOfABatch(t *testing.T) {
	t.Parallel()
	address, _ := kafkatest.Broker(t, "orders")
	d := kafka.NewPubSub(telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: kafkaSettings(address, nil)}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })

	req := &contrib.BulkPublishRequest{Topic: "orders", Metadata: map[string]string{"partitionKey": "same"}}
	for i := range 6 {
		req.Entries = append(req.Entries, contrib.BulkMessageEntry{EntryId: strconv.Itoa(i), Event: []byte(strconv.Itoa(i))})
	}
	req.Entries[0].Metadata = map[string]string{"valueSchemaType": "avro"} // there is no registry
	res, err := d.(contrib.BulkPublisher).BulkPublish(t.Context(), req)
	require.ErrorContains(t, err, "schema registry")
	require.Len(t, res.FailedEntries, 1)

	// receive returns the first batch of a subscription that ends when two of its events are done.
	receive := func(size int) string {
		ctx, end := context.WithCancel(t.Context())
		defer end()
		batches := make(chan string, 10)
		subscription := contrib.SubscribeRequest{Topic: "orders", BulkSubscribeConfig: contrib.BulkSubscribeConfig{MaxMessagesCount: size, MaxAwaitDurationMs: 30_000}}
		require.NoError(t, d.(contrib.BulkSubscriber).BulkSubscribe(ctx, subscription, func(_ context.Context, m *contrib.BulkMessage) ([]contrib.BulkSubscribeResponseEntry, error) {
			end()
			var data []byte
			for _, e := range m.Entries {
				data = append(data, e.Event...)
			}
			batches <- string(data)
			results := make([]contrib.BulkSubscribeResponseEntry, size)
			results[2].Error = context.Canceled
			return results, context.Canceled
		}))
		return next(t, batches)
	}
	require.Equal(t, "12345", receive(5))
	require.Equal(t, "345", receive(3))
}

// KEDA stops an app only if each partition has a committed offset.
//
// Settings of pubsub.kafka: initialOffset.
func TestKafkaKeepsTheEventsOfAnAppThatStoppedBeforeItsFirstOne(t *testing.T) {
	t.Parallel()
	address, _ := kafkatest.Broker(t, "orders")
	open := func() contrib.PubSub {
		d := kafka.NewPubSub(telemetry.ForDriver(telemetry.Discard()))
		require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: kafkaSettings(address, map[string]string{"initialOffset": "newest"})}))
		return d
	}
	publisher := open()
	t.Cleanup(func() { require.NoError(t, publisher.Close()) })
	publish := func(data, partition string) {
		req := &contrib.PublishRequest{Topic: "orders", Data: []byte(data), Metadata: map[string]string{"partitionNumber": partition}}
		require.NoError(t, publisher.Publish(t.Context(), req))
	}
	events := make(chan string, 10)
	start := func() contrib.PubSub {
		d := open()
		require.NoError(t, d.Subscribe(t.Context(), contrib.SubscribeRequest{Topic: "orders"}, func(_ context.Context, m *contrib.NewMessage) error {
			events <- string(m.Data)
			return nil
		}))
		return d
	}
	admin, err := sarama.NewClusterAdmin([]string{address}, nil)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, admin.Close()) })
	awaitOffsets := func(first, second int64) {
		eventually.True(t, func() bool {
			got, err := admin.ListConsumerGroupOffsets("app", map[string][]int32{"orders": {0, 1}})
			if errors.Is(err, sarama.ErrGroupIDNotFound) { // Subscribe returns before it has joined
				return false
			}
			require.NoError(t, err)
			a, b := got.GetBlock("orders", 0), got.GetBlock("orders", 1)
			return a != nil && b != nil && a.Offset == first && b.Offset == second
		}, "the group has committed its offsets")
	}

	publish("before the subscription", "0")
	app := start()
	awaitOffsets(1, 0)
	require.NoError(t, app.Close())

	publish("a", "0")
	publish("b", "1")
	app = start()
	require.ElementsMatch(t, []string{"a", "b"}, []string{next(t, events), next(t, events)})
	awaitOffsets(2, 1)
	require.NoError(t, app.Close())
	require.Empty(t, events)
}

// Settings of pubsub.kafka and bindings.kafka: consumerIsolationLevel.
func TestKafkaIsolation(t *testing.T) {
	t.Parallel()
	address, _ := kafkatest.Broker(t, "orders")
	config := sarama.NewConfig()
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Transaction.ID = "test"
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewSyncProducer([]string{address}, config)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, producer.Close()) })
	transact := func(data string, end func() error) {
		require.NoError(t, producer.BeginTxn())
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "orders", Key: sarama.StringEncoder("same"), Value: sarama.StringEncoder(data)})
		require.NoError(t, err)
		require.NoError(t, end())
	}
	transact("aborted", producer.AbortTxn)
	transact("committed", producer.CommitTxn)

	log := telemetry.ForDriver(telemetry.Discard())
	for level, first := range map[string]string{"": "aborted", "read_uncommitted": "aborted", "read_committed": "committed"} {
		settings := func(group string) metadata.Base {
			return kafkaSettings(address, map[string]string{"consumerIsolationLevel": level, "consumerGroup": group + level, "topics": "orders"})
		}
		events, calls := make(chan string, 10), make(chan string, 10)
		d := kafka.NewPubSub(log)
		require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: settings("pubsub")}))
		require.NoError(t, d.Subscribe(t.Context(), contrib.SubscribeRequest{Topic: "orders"}, func(_ context.Context, m *contrib.NewMessage) error {
			events <- string(m.Data)
			return nil
		}))
		b := kafka.NewBinding(log)
		require.NoError(t, b.Init(t.Context(), bindings.Metadata{Base: settings("binding")}))
		require.NoError(t, b.Read(t.Context(), func(_ context.Context, m *bindings.ReadResponse) ([]byte, error) {
			calls <- string(m.Data)
			return nil, nil
		}))
		require.Equal(t, first, next(t, events), level)
		require.Equal(t, first, next(t, calls), level)
		require.NoError(t, errors.Join(d.Close(), b.Close()))
	}

	for want, settings := range map[string]map[string]string{
		"use read_committed or read_uncommitted": {"consumerIsolationLevel": "committed"},
		"0.11.0.0 or later":                      {"consumerIsolationLevel": "read_committed", "version": "0.10.2.0"},
	} {
		d := kafka.NewPubSub(log)
		require.ErrorContains(t, d.Init(t.Context(), contrib.Metadata{Base: kafkaSettings(address, settings)}), want)
		require.NoError(t, d.Close())
	}
}
