package components

import (
	"context"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/library"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestAMQP(t *testing.T) {
	t.Parallel()
	s := settings{"url": "amqp://" + servers.AMQP(t), "username": "any", "password": "any", "topicAddressPrefix": "topic://"}
	pubsubtest.RunBatches(t, pubsubtest.Broker{Component: spec("pubsub.amqp", s), Unbatched: true, OrderedBatches: true})
	testBroker(t, "pubsub.amqp", s)
}

// Settings of pubsub.amqp: topicAddressPrefix, queueAddressPrefix, durableMessages, applicationPropertiesFromMetadata.
func TestAMQPSettings(t *testing.T) {
	t.Parallel()
	server := servers.AMQP(t)
	cable := servers.NewCable(t, server)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	open := func(own settings) contrib.PubSub {
		d := library.NewAMQP(telemetry.ForDriver(telemetry.Discard()))
		all := with(settings{"url": "amqp://" + cable.Address, "anonymous": "true"}, own)
		require.NoError(t, d.Init(ctx, contrib.Metadata{Base: metadata.Base{Properties: all}}))
		t.Cleanup(func() { d.Close() })
		return d
	}
	conn, err := amqp.Dial(ctx, "amqp://"+server, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	require.NoError(t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	require.NoError(t, err)
	arrives := func(d contrib.PubSub, topic, address string) *amqp.Message {
		given := settings{"subject": "paid", "region": "eu", "rawPayload": "true", "cloudevent.id": "1"}
		require.NoError(t, d.Publish(ctx, &contrib.PublishRequest{Topic: topic, Data: []byte(topic), Metadata: given}))
		link, err := session.NewReceiver(ctx, address, nil)
		require.NoError(t, err)
		m, err := link.Receive(ctx, nil)
		require.NoError(t, err)
		require.Equal(t, topic, string(m.GetData()))
		return m
	}

	plain := open(nil)
	for topic, address := range map[string]string{"a": "a", "topic:b": "b", "queue:c": "c", "d::billing": "d::billing"} {
		m := arrives(plain, topic, address)
		require.True(t, m.Header.Durable)
		require.Empty(t, m.ApplicationProperties)
	}
	d := open(settings{
		"topicAddressPrefix": "multicast://", "queueAddressPrefix": "anycast://", "durableMessages": "false", "applicationPropertiesFromMetadata": "true",
	})
	for topic, address := range map[string]string{"a": "multicast://a", "topic:b": "multicast://b", "queue:c": "anycast://c", "anycast://d": "anycast://d"} {
		m := arrives(d, topic, address)
		require.False(t, m.Header != nil && m.Header.Durable)
		require.Equal(t, "paid", *m.Properties.Subject)
		require.Equal(t, map[string]any{"region": "eu"}, m.ApplicationProperties)
	}

	check := open(settings{"protectedTopics": "a", "topicAddressPrefix": "t."}).(broker.Declarer).Behaviour().CheckTopic
	require.NoError(t, check("a", true))
	for _, alias := range []string{"topic:a", "queue:a", "a::q", "t.a", "#"} {
		require.ErrorContains(t, check(alias, true), "protectedTopics", alias)
	}

	cable.Replug()
	eventually.NoError(t, eventually.Limit, func() error { return plain.Publish(ctx, &contrib.PublishRequest{Topic: "later", Data: []byte("x")}) })
}
