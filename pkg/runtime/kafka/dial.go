package kafka

import (
	"time"

	"github.com/IBM/sarama"
	client "github.com/dapr/components-contrib/common/component/kafka"

	"github.com/hyperdapr/dapr/pkg/internal/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/unexported"
)

// dialTimeout is the default of that setting. The library's 30 seconds would be spent on each broker that has vanished.
const dialTimeout = 10 * time.Second

// noticeSilence gives the clients that the library has just made a dialer whose connections notice silence. A broker
// stops reading from a client that is over its quota. The user's own keep-alive interval needs the library's dialer.
func noticeSilence(c *client.Kafka) error {
	group := *unexported.Field[sarama.ConsumerGroup](c, "clients", "consumerGroup")
	producer := *unexported.Field[sarama.SyncProducer](c, "clients", "producer")
	for _, each := range []sarama.Client{*unexported.Field[sarama.Client](group, "client"), *unexported.Field[sarama.Client](producer, "producer", "client")} {
		network := &each.Config().Net
		if network.KeepAlive > 0 {
			continue
		}
		network.Proxy.Enable = true // the client takes a dialer only as a proxy
		network.Proxy.Dialer = deadpeer.Dialer(network.DialTimeout)
		// This closes the connections that are already open.
		if err := each.RefreshBrokers(*unexported.Field[[]string](c, "brokers")); err != nil {
			return err
		}
	}
	return nil
}
