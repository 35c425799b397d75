package raced

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	library "github.com/dapr/components-contrib/pubsub/rabbitmq"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// rabbit is a server that the tests of settings share.
type rabbit struct {
	address string
	admin   *amqp.Connection
}

// rabbitMQSettings tests what the settings of both drivers do at the server.
func rabbitMQSettings(t *testing.T, address string) {
	t.Helper()
	admin, err := amqp.Dial("amqp://guest:guest@" + address)
	require.NoError(t, err)
	defer admin.Close()
	r := &rabbit{address, admin}
	var group sync.WaitGroup // most of them mostly wait
	for name, test := range map[string]func(*testing.T){
		"login":                        r.login,
		"invalid values":               r.invalid,
		"declarations":                 r.declarations,
		"passive declarations":         r.passive,
		"consistent hashing":           r.consistentHash,
		"changed settings":             r.changedSettings,
		"refused transient queues":     r.refusedTransientQueues,
		"defaults that keep events":    r.keepingDefaults,
		"dead letters without a queue": r.unroutedDeadLetters,
		"routing keys":                 r.routingKeys,
		"message properties":           r.messageProperties,
		"prefetching":                  r.prefetch,
		"automatic acknowledgments":    r.autoAck,
		"failed events":                r.failedEvents,
		"the user's own queues":        r.ownQueues,
		"events that wait":             r.waitingEvents,
		"a single consumer":            r.singleConsumer,
		"connections":                  r.connections,
		"bulk publishing":              r.bulk,
		"bulk subscriptions":           r.batches,
		"a binding's queue":            r.bindingQueue,
		"a binding's events":           r.bindingEvents,
		"a server that does not read":  r.unreadEvent,
		"a loss while subscribing":     r.lostWhileSubscribing,
		"an end while subscribing":     r.canceledWhileSubscribing,
		"an end while moving":          r.endedWhileMoving,
		"a refused event":              r.refusedEvent,
		"silence":                      r.silenceWithRareHeartbeats,
		"a handler":                    r.handler,
		"changes of the server":        r.recovery,
		"a queue in use":               r.queueInUse,
		"a loss while the app is busy": r.lossWhileBusy,
		"the queue of a broadcast":     r.broadcastQueue,
		"the delivery limit":           r.deliveryLimit,
	} {
		group.Go(func() { t.Run(name, test) })
	}
	group.Wait()
}

func (r *rabbit) settings(more properties) properties {
	// A busy machine can take long for a login.
	url := "amqp://guest:guest@" + r.address + "?connection_timeout=60000"
	return merged(properties{"connectionString": url, "consumerID": "app", "deletedWhenUnused": "false"}, more)
}

func (r *rabbit) open(t *testing.T, settings properties) driver {
	t.Helper()
	return openDriver(t, rabbitmq.New(quiet()), r.settings(settings))
}

func (r *rabbit) channel(t *testing.T) *amqp.Channel {
	t.Helper()
	c, err := r.admin.Channel()
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// requireQueue creates a queue, or fails if it exists with other properties.
func (r *rabbit) requireQueue(t *testing.T, name string, durable, autoDelete bool, args amqp.Table) {
	t.Helper()
	_, err := r.channel(t).QueueDeclare(name, durable, autoDelete, false, false, args)
	require.NoError(t, err)
}

// lockQueue creates a queue that the server refuses to all other connections.
func (r *rabbit) lockQueue(t *testing.T, name string) {
	t.Helper()
	_, err := r.channel(t).QueueDeclare(name, false, false, true, false, nil)
	require.NoError(t, err)
}

// awaitQueue waits until a queue has so many consumers, and so many messages that it has not sent to them.
func (r *rabbit) awaitQueue(t *testing.T, name string, consumers, ready int) {
	t.Helper()
	eventually.NoError(t, eventually.Limit, func() error {
		c, err := r.admin.Channel()
		if err != nil {
			return err
		}
		defer c.Close()
		q, err := c.QueueDeclarePassive(name, false, false, false, false, nil)
		if err == nil && (q.Consumers != consumers || q.Messages != ready) {
			return fmt.Errorf("the queue is %+v", q)
		}
		return err
	})
}

// take removes the first message of a queue.
func (r *rabbit) take(t *testing.T, queue string) (m amqp.Delivery) {
	t.Helper()
	c := r.channel(t)
	eventually.True(t, func() (ok bool) {
		var err error
		m, ok, err = c.Get(queue, true)
		require.NoError(t, err)
		return ok
	}, "%s has a message", queue)
	return m
}

// retryQueue returns the name that is part of the storage format.
func retryQueue(queue string) string {
	sum := sha256.Sum256([]byte(queue))
	return fmt.Sprintf("%s.retry-%x", queue, sum[:6])
}

// existingQueues checks that queues which the library's driver has declared open with their events. Dapr and our
// first release use that driver.
func existingQueues(t *testing.T, address string) {
	t.Helper()
	for topic, tt := range map[string]struct{ component, subscription map[string]string }{
		"plain":    {},
		"limited":  {component: map[string]string{"enableDeadLetter": "true", "maxLen": "100", "maxLenBytes": "100000"}},
		"quorum":   {subscription: map[string]string{"queueType": "quorum", "queueName": "mine"}},
		"only":     {subscription: map[string]string{"singleActiveConsumer": "true"}},
		"priority": {component: map[string]string{"exchangeKind": "topic"}, subscription: map[string]string{"maxPriority": "300", "routingKey": "a,key"}},
	} {
		open := func(d contrib.PubSub) contrib.PubSub {
			settings := map[string]string{
				"connectionString": "amqp://guest:guest@" + address, "consumerID": "old", "deletedWhenUnused": "false", "publishMessagePropertiesToMetadata": "true",
			}
			maps.Copy(settings, tt.component)
			require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}}))
			return d
		}
		log, req := telemetry.ForDriver(telemetry.Discard()), contrib.SubscribeRequest{Topic: topic, Metadata: tt.subscription}
		old := open(library.NewRabbitMQ(log))
		require.NoError(t, old.Subscribe(t.Context(), req, func(context.Context, *contrib.NewMessage) error { return nil }), topic)
		require.NoError(t, old.Close())

		d := open(rabbitmq.New(log))
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic, Data: []byte("x"), Metadata: map[string]string{"routingKey": "key", "messageID": "1"}}))
		if tt.subscription["singleActiveConsumer"] != "" { // its failed events stay in the sidecar
			s := subscribe(t, d.(driver), topic, tt.subscription)
			s.expect(t, "x")
			s.end()
			require.NoError(t, d.Close())
			continue
		}
		for failures := range 3 { // each time with a new channel
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			events, end, err := d.(broker.Receiver).Receive(ctx, req, false)
			require.NoError(t, err, topic)
			var event *broker.Delivery
			for event, err = range events {
				break
			}
			require.NoError(t, err, topic)
			require.NotNil(t, event, topic)
			require.Equal(t, failures, event.Failures, topic)
			require.Equal(t, "1", event.Metadata["metadata.messageid"], topic)
			require.NoError(t, event.Postpone(0), topic)
			cancel()
			end()
		}
		require.NoError(t, d.Close())
	}
}
