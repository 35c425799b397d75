package brokers

import (
	"context"
	"testing"

	"github.com/IBM/sarama"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/kafka"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestKafkaRecovers(t *testing.T) {
	tier.Second(t, "waits for the driver's checks")
	t.Parallel()
	together(t, map[string]func(*testing.T){"lost topic": kafkaLostTopic, "added partition": kafkaAddedPartition})
}

// kafkaAdmin starts a broker with the topic orders, which has two partitions.
func kafkaAdmin(t *testing.T) (address string, client sarama.Client, admin sarama.ClusterAdmin) {
	t.Helper()
	address, _ = kafkatest.Broker(t, "orders")
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	client, err := sarama.NewClient([]string{address}, config)
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	admin, err = sarama.NewClusterAdminFromClient(client)
	require.NoError(t, err)
	return address, client, admin
}

func kafkaLostTopic(t *testing.T) {
	address, _, admin := kafkaAdmin(t)
	pubsubtest.Recovers(t, brokerOf("pubsub.kafka", map[string]string{"brokers": address, "authType": "none"}).Component, "orders", pubsubtest.Fault{
		Cause:  func(t *testing.T) { require.NoError(t, admin.DeleteTopic("orders")) },
		Reason: "does not exist",
		Repair: func(t *testing.T) {
			require.NoError(t, admin.CreateTopic("orders", &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 1}, false))
		},
	})
}

// The first message of the new partition is there before the subscriber knows of it.
func kafkaAddedPartition(t *testing.T) {
	address, client, admin := kafkaAdmin(t)
	d := kafka.NewPubSub(telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: kafkaSettings(address, map[string]string{"initialOffset": "newest"})}))
	defer d.Close()
	arrived := make(chan string, 10_000)
	require.NoError(t, d.Subscribe(t.Context(), contrib.SubscribeRequest{Topic: "orders"}, func(_ context.Context, m *contrib.NewMessage) error {
		arrived <- string(m.Data)
		return nil
	}))
	producer, err := sarama.NewSyncProducerFromClient(client)
	require.NoError(t, err)
	defer producer.Close()
	send := func(partition int32, data string) {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "orders", Partition: partition, Value: sarama.StringEncoder(data)})
		require.NoError(t, err)
	}
	eventually.True(t, func() bool {
		send(0, "old")
		return len(arrived) > 0
	}, "the subscriber has joined")
	require.NoError(t, admin.CreatePartitions("orders", 3, nil, false))
	require.NoError(t, client.RefreshMetadata("orders"))
	send(2, "new")
	data := next(t, arrived)
	for data == "old" {
		data = next(t, arrived)
	}
	require.Equal(t, "new", data)
}
