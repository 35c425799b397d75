// Package raced runs the tests of pubsubtest with MQTT and RabbitMQ. It registers only their drivers, so that
// the race detector does not have to compile all of them.
package raced

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/mqtt"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/test/servers"
)

func TestMain(m *testing.M) {
	pubsub.Drivers.Register("pubsub.mqtt3", components.Library(mqtt.New))
	pubsub.Drivers.Register("pubsub.rabbitmq", components.Library(rabbitmq.New))
	m.Run()
}

func broker(typ string, metadata map[string]string) pubsubtest.Broker {
	return pubsubtest.Broker{Component: component.Spec{Type: typ, Version: "v1", Metadata: metadata}}
}

// breakable returns the address for a component whose connections the tests close.
func breakable(t *testing.T, server string) (address string, disconnect func()) {
	t.Helper()
	cable := servers.NewCable(t, server)
	return cable.Address, func() {
		cable.Pull()
		cable.Plug()
	}
}

func TestRabbitMQ(t *testing.T) {
	t.Parallel()
	address, disconnect := breakable(t, servers.RabbitMQ(t))
	t.Run("existing queues", func(t *testing.T) { existingQueues(t, address) })
	b := broker("pubsub.rabbitmq", map[string]string{"connectionString": "amqp://guest:guest@" + address, "deletedWhenUnused": "false", "reconnectWaitSeconds": "1"})
	b.Disconnect, b.Durable = disconnect, true
	pubsubtest.Run(t, b)
}

func TestMQTT(t *testing.T) {
	t.Parallel()
	address, disconnect := breakable(t, servers.MQTT(t))
	b := broker("pubsub.mqtt3", map[string]string{"url": "mqtt://" + address})
	b.Copies, b.Blocks, b.NoHeaders, b.Disconnect, b.Wildcard, b.Separator = true, true, true, disconnect, "wild/+", "/"
	pubsubtest.Run(t, b)
}
