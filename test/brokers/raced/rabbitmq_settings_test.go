package raced

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/bindings/rabbitmq"
	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func (r *rabbit) invalid(t *testing.T) {
	for name, values := range map[string][]string{
		"prefetchCount": {"-1", "65536"}, "deliveryMode": {"3"}, "exchangeKind": {"round"}, "concurrencyMode": {"many"},
		"ttlInSeconds": {"soon"}, "protocol": {"amqps"}, "saslExternal": {"true"}, "exchangeDeclareMode": {"never"}, "queueDeclareMode": {"never"},
	} {
		for _, value := range values {
			require.ErrorContains(t, loginRabbitMQ(t.Context(), "", r.settings(properties{name: value})), "metadata "+name)
		}
	}
	d := r.open(t, properties{"deletedWhenUnused": "true"})
	_, _, err := d.Receive(t.Context(), contrib.SubscribeRequest{Topic: "invalid", Metadata: properties{"queueType": "quorum"}}, false)
	require.ErrorContains(t, err, "set deletedWhenUnused to false")
}

// Settings of pubsub.rabbitmq: consumerID, durable, deletedWhenUnused, exchangeKind, maxLen, maxLenBytes.
func (r *rabbit) declarations(t *testing.T) {
	d := r.open(t, properties{
		"consumerID": "shop", "durable": "false", "deletedWhenUnused": "true", "exchangeKind": "direct", "maxLen": "5", "maxLenBytes": "9000000000",
	})
	subscribe(t, d, "declared", nil)
	r.awaitQueue(t, "shop-declared", 1, 0)
	r.requireQueue(t, "shop-declared", false, false, amqp.Table{"x-expires": 60_000, "x-queue-type": "classic", "x-max-length": 5, "x-max-length-bytes": int64(9_000_000_000)})
	require.NoError(t, r.channel(t).ExchangeDeclare("declared", "direct", false, true, false, false, nil))

	subscribe(t, d, "declared", properties{"queueName": "named", "maxLen": "6", "maxLenBytes": "70", "maxPriority": "3", "singleActiveConsumer": "true"})
	r.awaitQueue(t, "named", 1, 0)
	r.requireQueue(t, "named", false, false, amqp.Table{
		"x-expires": 60_000, "x-queue-type": "classic", "x-max-length": 6, "x-max-length-bytes": 70, "x-max-priority": 3, "x-single-active-consumer": true,
	})
}

// Settings of pubsub.rabbitmq: exchangeDeclareMode, queueDeclareMode.
func (r *rabbit) passive(t *testing.T) {
	d := r.open(t, properties{"exchangeDeclareMode": "passive", "queueDeclareMode": "Passive", "deletedWhenUnused": "true", "enableDeadLetter": "true"})
	err := d.Publish(t.Context(), &contrib.PublishRequest{Topic: "owned"})
	require.ErrorContains(t, err, "the exchange owned does not exist, and exchangeDeclareMode is passive")
	c := r.channel(t)
	require.NoError(t, c.ExchangeDeclare("owned", "direct", true, false, false, false, nil))
	_, _, err = d.Receive(t.Context(), contrib.SubscribeRequest{Topic: "owned"}, false)
	require.ErrorContains(t, err, "the queue app-owned does not exist, and queueDeclareMode is passive")

	r.requireQueue(t, "app-owned", true, false, amqp.Table{"x-max-length": 7})
	require.NoError(t, c.QueueBind("app-owned", "bound", "owned", false, nil))
	s := subscribe(t, d, "owned", properties{"routingKey": "unbound"})
	for _, key := range []string{"unbound", "bound"} {
		publish(t, d, "owned", key, properties{"routingKey": key})
	}
	event := s.expect(t, "bound")
	require.Nil(t, event.Reject, "a queue without a dead-letter exchange would lose the event")
	require.ErrorContains(t, event.Postpone(0), retryQueue("app-owned")+" does not exist")
	for _, queue := range []string{retryQueue("app-owned"), "dlq-app-owned"} {
		_, err = r.channel(t).QueueDeclarePassive(queue, false, false, false, false, nil)
		require.ErrorContains(t, err, "NOT_FOUND", queue)
	}

	s.end()
	r.requireQueue(t, retryQueue("app-owned"), true, false, nil)
	s = subscribe(t, d, "owned", nil)
	require.NoError(t, s.expect(t, "bound").Postpone(0))
	require.Equal(t, 1, s.expect(t, "bound").Failures)

	own := r.open(t, properties{"exchangeDeclareMode": "passive", "consumerID": "own"})
	s = subscribe(t, own, "owned", properties{"routingKey": "mine"})
	publish(t, own, "owned", "mine", properties{"routingKey": "mine"})
	s.expect(t, "mine")
}

func (r *rabbit) consistentHash(t *testing.T) {
	d := r.open(t, properties{"exchangeKind": "x-consistent-hash"})
	for _, weight := range []string{"", "0", "1,2"} {
		_, _, err := d.Receive(t.Context(), contrib.SubscribeRequest{Topic: "hashed", Metadata: properties{"routingKey": weight}}, false)
		require.ErrorContains(t, err, "it is the weight of the queue")
	}
	queues := []string{"partition-0", "partition-1"}
	for _, queue := range queues {
		subscribe(t, d, "hashed", properties{"queueName": queue, "routingKey": "20"}).end()
		r.awaitQueue(t, queue, 0, 0)
	}
	const keys = 40
	for i := range 2 * keys {
		key := strconv.Itoa(i % keys)
		publish(t, d, "hashed", key, properties{"routingKey": key})
	}
	total := 0
	for _, queue := range queues {
		q, err := r.channel(t).QueueDeclarePassive(queue, false, false, false, false, nil)
		require.NoError(t, err)
		counts := make(map[string]int)
		for range q.Messages {
			counts[string(r.take(t, queue).Body)]++
		}
		require.NotEmpty(t, counts, queue)
		for key, count := range counts {
			require.Equal(t, 2, count, "both events with the key %s are in %s", key, queue)
		}
		total += len(counts)
	}
	require.Equal(t, keys, total)
}

func (r *rabbit) routingKeys(t *testing.T) {
	d := r.open(t, properties{"exchangeKind": "topic"})
	s := subscribe(t, d, "routed", properties{"routingKey": "k1, k2 ,eu.*"})
	for _, key := range []string{"k1", "other", " k2 ", "k2", "eu.de"} {
		publish(t, d, "routed", key, properties{"routingKey": key})
	}
	for _, key := range []string{"k1", "k2", "eu.de"} {
		s.expect(t, key)
	}
}

// Settings of pubsub.rabbitmq: deliveryMode, ttlInSeconds, publishMessagePropertiesToMetadata.
func (r *rabbit) messageProperties(t *testing.T) {
	plain := r.open(t, nil)
	d := r.open(t, properties{"deliveryMode": "1", "ttlInSeconds": "600", "publishMessagePropertiesToMetadata": "true"})
	subscribe(t, d, "properties", nil).end()
	own := properties{"ttlInSeconds": "99999999999", "priority": "4", "messageID": "m", "correlationID": "c", "contentType": "text/csv", "type": "order"}
	publish(t, plain, "properties", "", nil)
	publish(t, d, "properties", "", nil)
	publish(t, d, "properties", "", own)
	for _, want := range [][]any{
		{amqp.Persistent, "", uint8(0), "text/plain", "", "", ""},
		{amqp.Transient, "600000", uint8(0), "text/plain", "", "", ""},
		{amqp.Transient, "315360000000", uint8(4), "text/csv", "m", "c", "order"},
	} {
		m := r.take(t, "app-properties")
		require.Equal(t, want, []any{m.DeliveryMode, m.Expiration, m.Priority, m.ContentType, m.MessageId, m.CorrelationId, m.Type})
	}

	publish(t, d, "properties", "x", own)
	s := subscribe(t, plain, "properties", nil)
	require.Equal(t, own, s.expect(t, "x").Metadata)
	s.end()
	s = subscribe(t, d, "properties", nil)
	require.Equal(t, broker.WithDefaults(own, properties{"metadata.messageid": "m", "metadata.correlationid": "c", "metadata.contenttype": "text/csv", "metadata.type": "order"}),
		s.expect(t, "x").Metadata)
	s.end()

	subscribe(t, plain, "properties-dead", nil).end()
	deadLetters := plain.(interface {
		PublishDeadLetter(context.Context, *contrib.PublishRequest) error
	})
	require.NoError(t, deadLetters.PublishDeadLetter(t.Context(), &contrib.PublishRequest{Topic: "properties-dead", Metadata: own}))
	require.Empty(t, r.take(t, "app-properties-dead").Expiration, "a dead letter does not expire with its event")
}

// Settings of pubsub.rabbitmq: prefetchCount, concurrency, concurrencyMode.
func (r *rabbit) prefetch(t *testing.T) {
	for count, held := range map[string]int{"": 100, "1": 1, "300": 300, "0": 310} {
		d := r.open(t, properties{"prefetchCount": count})
		s := subscribe(t, d, "prefetch"+count, nil)
		require.Empty(t, publishBulk(t, d, "prefetch"+count, numberedEntries(310)))
		for i := range held {
			s.expect(t, strconv.Itoa(i))
		}
		r.awaitQueue(t, "app-prefetch"+count, 1, 310-held)
	}
	for _, name := range []string{"concurrency", "concurrencyMode"} {
		b := r.open(t, properties{name: "single"}).Behaviour()
		require.Equal(t, 1, b.Parallel, name)
		require.NotEmpty(t, b.ParallelSetting, name)
	}
}

// Settings of pubsub.rabbitmq: autoAck.
func (r *rabbit) autoAck(t *testing.T) {
	d := r.open(t, properties{"autoAck": "true", "prefetchCount": "1", "enableDeadLetter": "true"})
	s := subscribe(t, d, "auto", nil)
	require.Empty(t, publishBulk(t, d, "auto", numberedEntries(3)))
	s.expect(t, "0")
	require.NoError(t, s.expect(t, "1").Acknowledge())
	require.NoError(t, s.expect(t, "2").Reject())
	require.Equal(t, "2", string(r.take(t, "dlq-app-auto").Body))
	publish(t, d, "auto", "3", nil)
	s.expect(t, "3")
}

// Settings of pubsub.rabbitmq: reconnectWaitSeconds.
func (r *rabbit) connections(t *testing.T) {
	const topics = 12
	r.lockQueue(t, "locked")
	for query, want := range map[string]int{"": 2, "&channel_max=5": 4} {
		cable := servers.NewCable(t, r.address)
		d := r.open(t, properties{
			"connectionString": "amqp://guest:guest@" + cable.Address + "?connection_timeout=60000" + query, "reconnectWaitSeconds": "3600", "durable": "false",
		})
		var all []subscription
		for i := range topics {
			all = append(all, subscribe(t, d, "shared"+strconv.Itoa(i), nil))
		}
		// The server refuses this one, and closes its channel.
		_, _, err := d.Receive(t.Context(), contrib.SubscribeRequest{Topic: "shared0", Metadata: properties{"queueName": "locked"}}, false)
		require.ErrorContains(t, err, "RESOURCE_LOCKED")
		for i, s := range all {
			publish(t, d, "shared"+strconv.Itoa(i), "x", nil)
			require.NoError(t, s.expect(t, "x").Postpone(0))
			require.NoError(t, s.expect(t, "x").Acknowledge())
		}
		eventually.True(t, func() bool { return cable.Connections() == want }, "%q leaves %d connections", query, want)
		for _, s := range all[1:] {
			s.end()
		}

		cable.Replug()
		for event := next(t, all[0].events); event != nil; {
			event = next(t, all[0].events)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		_, _, err = d.Receive(ctx, contrib.SubscribeRequest{Topic: "shared0"}, false)
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Zero(t, cable.Connections())
		r.awaitQueue(t, "app-shared0", 0, 0)
	}
}

// Settings of pubsub.rabbitmq: publisherConfirm.
func (r *rabbit) bulk(t *testing.T) {
	cable := servers.NewCable(t, r.address)
	d := r.open(t, properties{"connectionString": "amqp://guest:guest@" + cable.Address + "?connection_timeout=60000"})
	publish(t, d, "limited", "nobody reads this", nil)
	r.requireQueue(t, "limited", false, false, amqp.Table{"x-max-length": 497, "x-overflow": "reject-publish"})
	require.NoError(t, r.channel(t).QueueBind("limited", "", "limited", false, nil))
	entries := numberedEntries(500)
	entries[1].Metadata = properties{"priority": "high"}
	require.LessOrEqual(t, cable.RoundTrips(func() { require.Equal(t, []string{"1", "498", "499"}, publishBulk(t, d, "limited", entries)) }), 50)
	require.Empty(t, publishBulk(t, r.open(t, properties{"publisherConfirm": "false"}), "limited", entries[2:4]), "nobody tells that the queue is full")
	messages, err := r.channel(t).Consume("limited", "", true, false, false, false, nil)
	require.NoError(t, err)
	for _, entry := range append(entries[:1], entries[2:498]...) {
		require.Equal(t, entry.EntryId, string(next(t, messages).Body))
	}

	require.NoError(t, r.channel(t).ExchangeDelete("limited", false, false))
	require.Empty(t, publishBulk(t, d, "limited", numberedEntries(50)), "the topic is declared again")
	cable.Pull()
	require.Len(t, publishBulk(t, d, "limited", numberedEntries(3)), 3)
}

func (r *rabbit) openBinding(t *testing.T, address string, settings properties) bindings.InputOutputBinding {
	t.Helper()
	return openBinding(t, rabbitmq.NewBinding(quiet()), merged(properties{"host": "amqp://guest:guest@" + address + "?connection_timeout=60000"}, settings))
}

// Settings of bindings.rabbitmq: queueName, durable, deleteWhenUnused, exclusive, ttl, ttlInSeconds, maxPriority, contentType.
func (r *rabbit) bindingQueue(t *testing.T) {
	b := r.openBinding(t, r.address, properties{"queueName": "long", "durable": "true", "ttl": "1000h", "maxPriority": "5", "contentType": "text/csv"})
	r.requireQueue(t, "long", true, false, amqp.Table{"x-message-ttl": int64(3_600_000_000), "x-max-priority": 5})
	invoke(t, b, "usual", nil)
	invoke(t, b, "urgent", properties{"priority": "5", "contentType": "image/png", "ttlInSeconds": "600", "note": "n"})
	m := r.take(t, "long")
	require.Equal(t, []any{"urgent", "image/png", "600000", "n"}, []any{string(m.Body), m.ContentType, m.Expiration, m.Headers["note"]})
	require.Equal(t, "text/csv", r.take(t, "long").ContentType)

	r.openBinding(t, r.address, properties{"queueName": "short", "deleteWhenUnused": "true", "ttlInSeconds": "60"})
	r.requireQueue(t, "short", false, true, amqp.Table{"x-message-ttl": 60_000})

	b = r.openBinding(t, r.address, properties{"queueName": "private", "exclusive": "true"})
	_, err := r.channel(t).QueueDeclarePassive("private", false, false, false, false, nil)
	require.ErrorContains(t, err, "RESOURCE_LOCKED")
	invoke(t, b, "x", properties{"a b": "c"})
	require.Equal(t, properties{"a+b": "c"}, next(t, read(t, b, nil)).Metadata)

	// The library's driver, which earlier releases use, must get along with the same queue.
	same := properties{"host": "amqp://guest:guest@" + r.address, "queueName": "both", "ttl": "90", "maxPriority": "2"}
	openBinding(t, library.NewRabbitMQ(quiet()), same)
	r.openBinding(t, r.address, same)
}

// Settings of bindings.rabbitmq: prefetchCount, reconnectWaitInSeconds.
func (r *rabbit) bindingEvents(t *testing.T) {
	b := r.openBinding(t, r.address, properties{"queueName": "busy", "prefetchCount": "2"})
	require.NoError(t, b.Read(t.Context(), func(context.Context, *bindings.ReadResponse) ([]byte, error) {
		<-t.Context().Done()
		return nil, context.Canceled
	}))
	for range 5 {
		invoke(t, b, "x", nil)
	}
	r.awaitQueue(t, "busy", 1, 3)

	cable := servers.NewCable(t, r.address)
	read(t, r.openBinding(t, cable.Address, properties{"queueName": "late", "reconnectWaitInSeconds": "3600"}), nil)
	quick := r.openBinding(t, cable.Address, properties{"queueName": "quick", "reconnectWaitInSeconds": "0", "deleteWhenUnused": "true"})
	events := read(t, quick, nil)
	r.awaitQueue(t, "late", 1, 0)
	r.awaitQueue(t, "quick", 1, 0)
	cable.Replug() // the server deletes the second queue
	eventually.True(t, func() bool {
		_, _ = quick.Invoke(t.Context(), new(bindings.InvokeRequest))
		return len(events) > 0
	}, "the binding has declared its queue again")
	r.awaitQueue(t, "late", 0, 0)
}
