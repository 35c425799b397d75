package raced

import (
	"net/http"
	"sync"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/mqtt"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func hang(cable *servers.Cable) pubsubtest.Fault {
	return pubsubtest.Fault{Cause: func(*testing.T) { cable.Hang() }}
}

func outage(cable *servers.Cable, reason string) pubsubtest.Fault {
	return pubsubtest.Fault{Cause: func(*testing.T) { cable.Pull() }, Reason: reason, Repair: func(*testing.T) { cable.Plug() }}
}

// together runs tests that mostly wait at the same time.
func together(t *testing.T, tests map[string]func(*testing.T)) {
	t.Helper()
	var group sync.WaitGroup
	for name, test := range tests {
		group.Go(func() { t.Run(name, test) })
	}
	group.Wait()
}

func TestMQTTRecovers(t *testing.T) {
	t.Parallel()
	server := servers.MQTT(t)
	tests := make(map[string]func(*testing.T))
	for name, fault := range map[string]func(*servers.Cable) pubsubtest.Fault{
		"hang":   hang,
		"outage": func(cable *servers.Cable) pubsubtest.Fault { return outage(cable, "connect to the MQTT server") },
	} {
		tests[name] = func(t *testing.T) {
			cable := servers.NewCable(t, server)
			pubsubtest.Recovers(t, brokerOf("pubsub.mqtt3", properties{"url": "mqtt://" + cable.Address}).Component, name, fault(cable))
		}
		tests[name+" of a binding"] = func(t *testing.T) {
			cable := servers.NewCable(t, server)
			settings := properties{"url": "mqtt://" + cable.Address, "topic": "binding-" + name, "consumerID": "binding-" + name}
			pubsubtest.BindingRecovers(t, openBinding(t, mqtt.NewBinding(quiet()), settings), fault(cable))
		}
	}
	together(t, tests)
}

// recovery tests changes of the server. The queue of a topic is TOPIC-TOPIC.
func (r *rabbit) recovery(t *testing.T) {
	deleteQueue := func(name string) func(*testing.T) {
		return func(t *testing.T) {
			_, err := r.channel(t).QueueDelete(name, false, false, false)
			require.NoError(t, err)
		}
	}
	type faults = map[string]func(cable *servers.Cable, queue string) pubsubtest.Fault
	ofBoth := faults{
		"hang": func(cable *servers.Cable, _ string) pubsubtest.Fault { return hang(cable) },
		"outage": func(cable *servers.Cable, _ string) pubsubtest.Fault {
			return outage(cable, "connect to the RabbitMQ server")
		},
		"lost-queue": func(_ *servers.Cable, queue string) pubsubtest.Fault {
			return pubsubtest.Fault{Cause: deleteQueue(queue)}
		},
		"locked-queue": func(cable *servers.Cable, queue string) pubsubtest.Fault {
			return pubsubtest.Fault{Reason: "RESOURCE_LOCKED", Repair: deleteQueue(queue), Cause: func(t *testing.T) {
				cable.Pull()
				deleteQueue(queue)(t)
				r.lockQueue(t, queue)
				cable.Plug()
			}}
		},
	}
	tests := make(map[string]func(*testing.T))
	subscription := func(topic string, fault func(*servers.Cable, string) pubsubtest.Fault) {
		tests[topic] = func(t *testing.T) {
			cable := servers.NewCable(t, r.address)
			spec := brokerOf("pubsub.rabbitmq", properties{"connectionString": "amqp://guest:guest@" + cable.Address, "deletedWhenUnused": "false"}).Component
			pubsubtest.Recovers(t, spec, topic, fault(cable, topic+"-"+topic))
		}
	}
	for name, fault := range ofBoth {
		subscription(name, fault)
		tests[name+" of a binding"] = func(t *testing.T) {
			cable := servers.NewCable(t, r.address)
			settings := properties{"host": "amqp://guest:guest@" + cable.Address, "queueName": "binding-" + name, "durable": "true", "reconnectWaitInSeconds": "1"}
			pubsubtest.BindingRecovers(t, openBinding(t, rabbitmq.NewBinding(quiet()), settings), fault(cable, "binding-"+name))
		}
	}
	subscription("lost-exchange", func(*servers.Cable, string) pubsubtest.Fault {
		return pubsubtest.Fault{Cause: func(t *testing.T) { require.NoError(t, r.channel(t).ExchangeDelete("lost-exchange", false, false)) }}
	})
	subscription("lost-binding", func(_ *servers.Cable, queue string) pubsubtest.Fault {
		return pubsubtest.Fault{Cause: func(t *testing.T) { require.NoError(t, r.channel(t).QueueUnbind(queue, "", "lost-binding", nil)) }}
	})
	together(t, tests)
}

// queueInUse makes the server close the channel, as its consumer timeout does.
func (r *rabbit) queueInUse(t *testing.T) {
	d := r.open(t, properties{"deletedWhenUnused": "true"})
	s := subscribe(t, d, "used", nil)
	publish(t, d, "used", "done", nil)
	publish(t, d, "used", "slow", nil)
	done := s.expect(t, "done")
	s.expect(t, "slow")
	require.NoError(t, done.Acknowledge())
	require.NoError(t, done.Acknowledge(), "the server refuses the second one")
	require.Nil(t, next(t, s.events))
	s.end()
	subscribe(t, d, "used", nil).expect(t, "slow")

	// Dapr and earlier releases declare this kind of queue.
	r.requireQueue(t, "app-earlier", true, true, amqp.Table{"x-queue-type": "classic"})
	s = subscribe(t, d, "earlier", nil)
	publish(t, d, "earlier", "x", nil)
	s.expect(t, "x")
}

// lossWhileBusy checks that the sidecar consumes again although its app takes no next event. The queue would expire otherwise.
func (r *rabbit) lossWhileBusy(t *testing.T) {
	cable := servers.NewCable(t, r.address)
	settings := properties{"connectionString": "amqp://guest:guest@" + cable.Address + "?connection_timeout=60000", "concurrencyMode": "single"}
	arrived, finish := make(chan bool, 100), make(chan struct{})
	defer close(finish)
	r.serveWithGrace(t, settings, resource.SubscriptionSpec{Topic: "busy"}, 0, func(http.ResponseWriter, *http.Request) {
		arrived <- true
		<-finish
	})
	r.awaitQueue(t, "app-busy", 1, 0)
	d := r.open(t, nil)
	for range 4 {
		publish(t, d, "busy", `{"id": "x"}`, nil)
	}
	next(t, arrived)
	r.awaitQueue(t, "app-busy", 1, 0)
	cable.Replug()
	next(t, arrived)
}

// deliveryLimit ends a subscription more often than RabbitMQ 4 lets a message return. It never takes the events.
func (r *rabbit) deliveryLimit(t *testing.T) {
	const events, limit = 3, 20
	d := r.open(t, nil)
	req := contrib.SubscribeRequest{Topic: "worn", Metadata: properties{"queueType": "quorum"}}
	for round := range limit + 2 {
		_, end, err := d.Receive(t.Context(), req, false)
		require.NoError(t, err)
		if round == 0 {
			require.Empty(t, publishBulk(t, d, "worn", numberedEntries(events)))
		}
		r.awaitQueue(t, "app-worn", 1, 0)
		end()
	}
	kept := make(map[string]bool)
	for len(kept) < events { // an end during a move leaves a duplicate
		m := r.take(t, "app-worn")
		count, _ := m.Headers["x-delivery-count"].(int64)
		require.Less(t, count, int64(limit))
		kept[string(m.Body)] = true
	}
}
