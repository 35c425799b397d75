package raced

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestRabbitMQForgetsFailedPublishes(t *testing.T) {
	t.Parallel()
	cable := servers.NewCable(t, servers.RabbitMQ(t))
	settings := properties{"connectionString": "amqp://guest:guest@" + cable.Address, "deletedWhenUnused": "false", "reconnectWaitSeconds": "1"}
	pubsubtest.ForgetsFailedPublishes(t, brokerOf("pubsub.rabbitmq", settings).Component, "orders", cable.Pull, cable.Plug)
}

func TestMQTTForgetsFailedPublishes(t *testing.T) {
	t.Parallel()
	cable := servers.NewCable(t, servers.MQTT(t))
	pubsubtest.ForgetsFailedPublishes(t, brokerOf("pubsub.mqtt3", properties{"url": "mqtt://" + cable.Address}).Component, "orders", cable.Pull, cable.Plug)
}
