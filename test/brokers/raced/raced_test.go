// Package raced runs the tests of pubsubtest with MQTT and RabbitMQ. It registers only their drivers, so that
// the race detector does not have to compile all of them.
package raced

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/mqtt"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestMain(m *testing.M) {
	pubsub.Drivers.Register("pubsub.mqtt3", drivers.Library(mqtt.New))
	pubsub.Drivers.Register("pubsub.rabbitmq", drivers.Library(rabbitmq.New))
	m.Run()
}

func brokerOf(typ string, metadata map[string]string) pubsubtest.Broker {
	return pubsubtest.Broker{Component: component.Spec{Type: typ, Version: "v1", Metadata: metadata}}
}

func TestRabbitMQ(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	t.Run("settings", func(t *testing.T) { rabbitMQSettings(t, server) })
	cable := servers.NewCable(t, server)
	t.Run("existing queues", func(t *testing.T) { existingQueues(t, cable.Address) })
	b := brokerOf("pubsub.rabbitmq", map[string]string{"connectionString": "amqp://guest:guest@" + cable.Address, "deletedWhenUnused": "false", "reconnectWaitSeconds": "1"})
	b.Disconnect, b.Durable = cable.Replug, true
	b.BroadcastHasGaps = true
	b.Meter = cable
	silent := servers.NewCable(t, server)
	url := "amqp://guest:guest@" + silent.Address + "?connection_timeout=60000"
	b.Silent = &pubsubtest.SilentRoute{
		Settings: properties{"connectionString": url}, Forget: silent.Forget,
		Binding: openBinding(t, rabbitmq.NewBinding(quiet()), properties{"host": url, "queueName": "silent-binding", "reconnectWaitInSeconds": "1"}),
	}
	pubsubtest.Run(t, b)
}

func TestMQTT(t *testing.T) {
	t.Parallel()
	server := servers.MQTT(t)
	cable, silent := servers.NewCable(t, server), servers.NewCable(t, server)
	b := brokerOf("pubsub.mqtt3", map[string]string{"url": "mqtt://" + cable.Address})
	b.Copies, b.Blocks, b.NoHeaders, b.Disconnect, b.Wildcard, b.Separator = true, true, true, cable.Replug, "wild/+", "/"
	b.ConnectionPerTopic = true // TestMQTTSettings counts the connections with a clientID
	b.Meter = cable
	url := "mqtt://" + silent.Address
	b.Silent = &pubsubtest.SilentRoute{
		Settings: properties{"url": url}, Forget: silent.Forget,
		Binding: openBinding(t, mqtt.NewBinding(quiet()), properties{"url": url, "topic": "silent-binding", "consumerID": "silent-binding"}),
	}
	pubsubtest.Run(t, b)
}
