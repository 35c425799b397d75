package components

import (
	"encoding/json"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// testBroker checks that an event arrives as it was published, and again if the app fails.
func testBroker(t *testing.T, typ string, s settings) {
	t.Helper()
	channel, events := startApp(t)
	subscribed := make(chan string, 10)
	b := pubsub.New(pubsub.Options{
		AppID: "shop", App: channel, OnlyDeclared: true, Grace: patience, Rules: patient(t), Log: newLog(t), Metrics: telemetry.NewMetrics("shop"),
		SetReady: func(reason string) {
			if reason == "" {
				subscribed <- reason
			}
		},
	})
	require.NoError(t, b.Apply(t.Context(), &resource.Settings{Resources: []resource.Resource{
		&resource.Subscription{Spec: resource.SubscriptionSpec{PubsubName: name, Topic: "orders", Routes: resource.Routes{Default: "/orders"}}},
	}}))
	open(t, b.Components(), typ, s)
	var group sync.WaitGroup
	group.Go(func() { b.Receive(t.Context()) })
	t.Cleanup(group.Wait)
	next(t, subscribed)

	require.NoError(t, b.Publish(t.Context(), name, "orders", envelope.Event{Data: []byte(textJSON), ContentType: "application/json"}))
	for _, status := range []int{http.StatusInternalServerError, http.StatusOK} {
		e := next(t, events)
		var got struct{ Source, Topic, Data string }
		require.NoError(t, json.Unmarshal([]byte(e.body), &got))
		assert.Equal(t, struct{ Source, Topic, Data string }{"shop", "orders", text}, got)
		e.respond(status, "")
	}
}

// emulated returns a broker for the shared tests. Emulators do not have the rules of their product for names.
func emulated(typ string, s settings) pubsubtest.Broker {
	return pubsubtest.Broker{Component: spec(typ, s), Unordered: true, FixedTopics: true, Blocks: true, Locks: true, NoHeaders: true}
}

func TestGCPPubSub(t *testing.T) {
	pubsubtest.Run(t, emulated("pubsub.gcp.pubsub", settings{"projectID": "shop", "endpoint": startPubSub(t).Addr}))
}

func TestServiceBus(t *testing.T) {
	t.Parallel()
	t.Run("queues", func(t *testing.T) { testBroker(t, "pubsub.azure.servicebus.queues", serviceBus(t)) })
	t.Run("topics", func(t *testing.T) {
		b := emulated("pubsub.azure.servicebus.topics", serviceBus(t))
		b.SmallTopic = "small"
		pubsubtest.Run(t, b)
	})
}

func TestSolace(t *testing.T) {
	t.Parallel()
	const typ = "pubsub.solace.amqp"
	cable := servers.NewCable(t, servers.AMQP(t))
	s := settings{"url": "amqp://" + cable.Address, "username": "any", "password": "any"}
	t.Run("a bulk publish needs few round trips", func(t *testing.T) {
		p := openPublisher(t, typ, s)
		entries, _ := rawEntries(500)
		assert.LessOrEqual(t, cable.RoundTrips(func() { assert.Empty(t, p.publish(t, entries)) }), 100)
	})
	pubsubtest.RunBatches(t, pubsubtest.Broker{Component: spec(typ, s), Unbatched: true, OrderedBatches: true})
	testBroker(t, typ, s)
}

func TestPulsar(t *testing.T) {
	t.Parallel()
	testBroker(t, "pubsub.pulsar", settings{"host": servePulsar(t, func([]byte) {}).Address, "redeliveryDelay": "100ms"})
}
