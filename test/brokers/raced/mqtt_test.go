package raced

import (
	"errors"
	"strconv"
	"sync"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	client "github.com/eclipse/paho.mqtt.golang"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/mqtt"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// The tests of settings share one such server.
type mosquitto struct{ address string }

func TestMQTTSettings(t *testing.T) {
	t.Parallel()
	m := &mosquitto{servers.MQTT(t)}
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for scheme, address := range map[string]string{"mqtt": m.address, "ws": m.webSocket(t)} {
		waiting.Go(func() { t.Run("silence over "+scheme, func(t *testing.T) { m.silence(t, scheme, address) }) })
	}
	t.Run("login", m.login)
	t.Run("bulk publishing", m.bulk)
	t.Run("retained events", m.retain)
	t.Run("sessions", m.sessions)
	t.Run("one connection", m.oneConnection)
	t.Run("binding", m.binding)
}

func (m *mosquitto) open(t *testing.T, settings properties) driver {
	t.Helper()
	return openDriver(t, mqtt.New(quiet()), merged(properties{"url": "mqtt://" + m.address, "consumerID": t.Name()}, settings))
}

// client connects without a driver. stored says that the server had a session with the ID.
func (m *mosquitto) client(t *testing.T, id string) (c client.Client, stored bool) {
	t.Helper()
	c = client.NewClient(client.NewClientOptions().AddBroker("mqtt://" + m.address).SetClientID(id).SetCleanSession(false).SetAutoReconnect(false))
	token := c.Connect()
	next(t, token.Done())
	require.NoError(t, token.Error())
	t.Cleanup(func() { c.Disconnect(0) })
	return c, token.(*client.ConnectToken).SessionPresent()
}

// Settings of pubsub.mqtt3: qos.
func (m *mosquitto) bulk(t *testing.T) {
	cable := servers.NewCable(t, m.address)
	for qos, roundTrips := range []int{50, 50, 200} {
		topic := "bulk" + strconv.Itoa(qos)
		d := m.open(t, properties{"url": "mqtt://" + cable.Address, "qos": strconv.Itoa(qos)})
		require.Equal(t, qos == 0, d.Behaviour().Window == 0, "without acknowledgments, batches for the app have no limit")
		observer, _ := m.client(t, topic)
		messages := make(chan client.Message, 500)
		next(t, observer.Subscribe(topic, 2, func(_ client.Client, m client.Message) { messages <- m }).Done())

		entries := numberedEntries(500)
		entries[7].Metadata = properties{"retain": "perhaps"}
		require.LessOrEqual(t, cable.RoundTrips(func() { require.Equal(t, []string{"7"}, publishBulk(t, d, topic, entries)) }), roundTrips)
		for _, entry := range append(entries[:7], entries[8:]...) {
			message := next(t, messages)
			require.Equal(t, entry.EntryId, string(message.Payload()), "qos %d", qos)
			require.EqualValues(t, qos, message.Qos())
		}
	}
	d := m.open(t, properties{"url": "mqtt://" + cable.Address})
	cable.Pull()
	require.Len(t, publishBulk(t, d, "lost", numberedEntries(3)), 3)
}

// Settings of pubsub.mqtt3: retain.
func (m *mosquitto) retain(t *testing.T) {
	retaining, plain := m.open(t, properties{"retain": "true"}), m.open(t, nil)
	publish(t, retaining, "retain/a", "kept", nil)
	publish(t, retaining, "retain/a", "gone", properties{"retain": "false"})
	publish(t, plain, "retain/b", "kept", properties{"retain": "true"})
	publish(t, plain, "retain/b", "gone", nil)
	for _, topic := range []string{"retain/a", "retain/b"} {
		require.Equal(t, "true", subscribe(t, plain, topic, nil).expect(t, "kept").Metadata["retained"])
	}
}

// Settings of pubsub.mqtt3: cleanSession, consumerID.
func (m *mosquitto) sessions(t *testing.T) {
	for topic, tt := range map[string]struct {
		component, subscription properties
		first                   string
	}{
		"stored":       {first: "while away"},
		"clean":        {component: properties{"cleanSession": "true"}, first: "later"},
		"clean-shared": {component: properties{"cleanSession": "true", "clientID": "clean"}, first: "later"},
		"left":         {subscription: properties{"unsubscribeOnClose": "true"}, first: "later"},
	} {
		d := m.open(t, merged(properties{"consumerID": "shop"}, tt.component))
		subscribe(t, d, topic, tt.subscription).end()
		publish(t, d, topic, "while away", nil)
		s := subscribe(t, d, topic, tt.subscription)
		publish(t, d, topic, "later", nil)
		s.expect(t, tt.first)
		s.end()
	}
	_, stored := m.client(t, "shop-stored")
	require.True(t, stored)
}

// Settings of pubsub.mqtt3: clientID, concurrencyMode.
func (m *mosquitto) oneConnection(t *testing.T) {
	cable := servers.NewCable(t, m.address)
	d := m.open(t, properties{"url": "mqtt://" + cable.Address, "clientID": "only", "concurrencyMode": "single"})
	for i := range 30 {
		topic := "one" + strconv.Itoa(i)
		s := subscribe(t, d, topic, nil)
		publish(t, d, topic, topic, nil)
		require.NoError(t, s.expect(t, topic).Acknowledge())
	}
	require.Equal(t, 1, cable.Connections())
	require.Equal(t, 1, d.Behaviour().Parallel)
	require.Equal(t, contrib.ConcurrencyKey, d.Behaviour().ParallelSetting)
}

// Settings of bindings.mqtt3: topic, consumerID, retain, cleanSession, backOffMaxRetries.
func (m *mosquitto) binding(t *testing.T) {
	base := properties{"url": "mqtt://" + m.address, "topic": "bound"}
	once := openBinding(t, mqtt.NewBinding(quiet()), merged(base, properties{"consumerID": "once", "retain": "true", "cleanSession": "true", "backOffMaxRetries": "0"}))
	always := openBinding(t, mqtt.NewBinding(quiet()), merged(base, properties{"consumerID": "always"}))
	invoke(t, once, "kept", nil)
	invoke(t, always, "gone", nil)

	failure := errors.New("the app fails")
	onceEvents := read(t, once, failure)
	event := next(t, onceEvents)
	require.Equal(t, "kept", string(event.Data))
	require.Equal(t, "bound", event.Metadata["topic"])
	alwaysEvents := read(t, always, failure)
	for range 3 {
		next(t, alwaysEvents)
	}
	require.Empty(t, onceEvents)

	for id, want := range map[string]bool{"once-producer": false, "once-consumer": false, "always-producer": true, "always-consumer": true} {
		_, stored := m.client(t, id)
		require.Equal(t, want, stored, id)
	}
}
