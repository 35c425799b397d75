package jetstream_test

import (
	"context"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	"github.com/nats-io/nats.go"
	natsjetstream "github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/jetstream"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
)

const patience = time.Minute

// start starts a server that keeps the events of the topics a and b, and returns a driver for it.
func start(t *testing.T, settings map[string]string) (contrib.PubSub, natsjetstream.Stream) {
	t.Helper()
	settings["natsURL"] = "nats://" + natstest.JetStream(t, "a", "b")
	conn, err := nats.Connect(settings["natsURL"], nats.Timeout(patience))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	js, err := natsjetstream.New(conn)
	require.NoError(t, err)
	stream, err := js.Stream(t.Context(), "events")
	require.NoError(t, err)
	d := jetstream.New(logger.NewLogger(t.Name()))
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d, stream
}

func publish(t *testing.T, d contrib.PubSub, data string) {
	t.Helper()
	require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: "a", Data: []byte(data)}))
}

// subscribe returns a function that waits for the next event of the topic a, or for the error that ends them.
func subscribe(t *testing.T, d contrib.PubSub, ordered bool) (next func() (*broker.Delivery, error), end func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	events, unsubscribe, err := d.(broker.Receiver).Receive(ctx, contrib.SubscribeRequest{Topic: "a"}, ordered)
	require.NoError(t, err)
	pull, stop := iter.Pull2(events)
	end = sync.OnceFunc(func() {
		cancel()
		stop()
		unsubscribe()
	})
	t.Cleanup(end)
	return func() (*broker.Delivery, error) {
		event, err, ok := pull()
		require.True(t, ok, "no event arrives")
		return event, err
	}, end
}

func requireNext(t *testing.T, next func() (*broker.Delivery, error), want string) *broker.Delivery {
	t.Helper()
	event, err := next()
	require.NoError(t, err)
	require.Equal(t, want, string(event.Data))
	return event
}

// consumers returns the names of the stream's consumers.
func consumers(t *testing.T, stream natsjetstream.Stream) (names []string) {
	t.Helper()
	for name := range stream.ConsumerNames(t.Context()).Name() {
		names = append(names, name)
	}
	return names
}

func TestSlowApp(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"consumerID": "app"}
	d, stream := start(t, settings)
	conn, err := nats.Connect(settings["natsURL"], nats.Timeout(patience))
	require.NoError(t, err)
	defer conn.Close()
	responses, err := conn.SubscribeSync("$JS.ACK.>")
	require.NoError(t, err)
	next, _ := subscribe(t, d, false)
	publish(t, d, "slow")
	slow := requireNext(t, next, "slow")
	for range 2 {
		response, err := responses.NextMsg(patience)
		require.NoError(t, err)
		require.Equal(t, "+WPI", string(response.Data), "work in progress")
	}
	consumer, err := stream.Consumer(t.Context(), consumers(t, stream)[0])
	require.NoError(t, err)
	require.Zero(t, consumer.CachedInfo().NumRedelivered)
	require.NoError(t, slow.Acknowledge())
	publish(t, d, "last")
	requireNext(t, next, "last")
}

func TestSlowAppOfANamedConsumer(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"consumerID": "app", "durableName": "mine", "ackWait": "2s"}
	d, _ := start(t, settings)
	conn, err := nats.Connect(settings["natsURL"], nats.Timeout(patience))
	require.NoError(t, err)
	defer conn.Close()
	responses, err := conn.SubscribeSync("$JS.ACK.>")
	require.NoError(t, err)
	require.NoError(t, conn.FlushTimeout(patience))
	next, _ := subscribe(t, d, false)
	publish(t, d, "slow")
	slow := requireNext(t, next, "slow")
	response, err := responses.NextMsg(patience)
	require.NoError(t, err)
	require.Equal(t, "+WPI", string(response.Data), "work in progress")
	require.NoError(t, slow.Acknowledge())
}

func TestFailedEvent(t *testing.T) {
	t.Parallel()
	d, _ := start(t, map[string]string{"consumerID": "app"})
	next, _ := subscribe(t, d, false)
	publish(t, d, "bad")
	first := requireNext(t, next, "bad")
	require.NoError(t, first.Postpone(time.Millisecond))
	second := requireNext(t, next, "bad")
	require.Equal(t, 1, second.Failures)
	require.Equal(t, first.ID, second.ID)
	require.NoError(t, second.Postpone(time.Hour))
	publish(t, d, "good")
	require.NotEqual(t, first.ID, requireNext(t, next, "good").ID)
}

// A sidecar of the first release was killed while it had events. Its consumer stays in use, and these events come first.
func TestOrderAfterACrash(t *testing.T) {
	t.Parallel()
	d, stream := start(t, map[string]string{"consumerID": "app", "ackWait": "1s"})
	old, err := stream.CreateConsumer(t.Context(), natsjetstream.ConsumerConfig{Durable: "app:a", FilterSubject: "a"})
	require.NoError(t, err)
	for n := range 30 {
		publish(t, d, strconv.Itoa(n))
	}
	var had []natsjetstream.Msg
	for range 5 {
		m, err := old.Next()
		require.NoError(t, err)
		had = append(had, m)
	}
	require.NoError(t, had[4].Nak())
	require.NoError(t, had[1].InProgress()) // so its time is up last
	require.NoError(t, had[0].DoubleAck(t.Context()))
	require.NoError(t, had[2].DoubleAck(t.Context()))

	next, _ := subscribe(t, d, true)
	var want, got []string
	for n := range 30 {
		if n != 0 && n != 2 {
			want = append(want, strconv.Itoa(n))
		}
	}
	for len(got) < len(want) {
		event, err := next()
		require.NoError(t, err)
		require.NoError(t, event.Acknowledge())
		if !slices.Contains(got, string(event.Data)) { // with this ackWait, a busy machine gets events twice
			got = append(got, string(event.Data))
		}
	}
	require.Equal(t, want, got)
	require.Equal(t, []string{"app:a"}, consumers(t, stream))
}

// The server makes a directory of each name. Windows and macOS ignore case, and Windows has many rules.
func TestNamesOfConsumers(t *testing.T) {
	t.Parallel()
	address := natstest.JetStream(t, "t.>")
	pairs := [][2]string{
		{"app", "t.orders"}, {"app", "t.Orders"}, {"App", "t.orders"}, {"app", "t.*"}, {"app", "t.>"}, {"app", `t.a<"|?:\/`}, {"con", "t.nul"},
		{"a:t.b", "t.c"}, {"a", "t.b:t.c"}, {"a\tb .", "t.ü"}, {strings.Repeat("n", 1000), "t." + strings.Repeat("n.", 1490) + "n"},
	}
	for _, pair := range pairs {
		d := jetstream.New(logger.NewLogger(t.Name()))
		require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: map[string]string{"natsURL": address, "consumerID": pair[0]}}}))
		require.NoError(t, d.(broker.Declarer).Behaviour().CheckTopic(pair[1], true))
		_, end, err := d.(broker.Receiver).Receive(t.Context(), contrib.SubscribeRequest{Topic: pair[1]}, false)
		require.NoError(t, err, pair)
		end()
		require.NoError(t, d.Close())
	}
	conn, err := nats.Connect(address, nats.Timeout(patience))
	require.NoError(t, err)
	defer conn.Close()
	js, err := natsjetstream.New(conn)
	require.NoError(t, err)
	stream, err := js.Stream(t.Context(), "events")
	require.NoError(t, err)
	names := consumers(t, stream)
	require.Len(t, names, len(pairs))
	for _, name := range names {
		require.Regexp(t, `^[a-z0-9_-]{22,62}$`, name)
	}
}

func TestWildcardCharactersInNames(t *testing.T) {
	t.Parallel()
	d := jetstream.New(logger.NewLogger(t.Name()))
	settings := map[string]string{"natsURL": natstest.JetStream(t, "t.>"), "consumerID": "app"}
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}}))
	defer d.Close()
	check := d.(broker.Declarer).Behaviour().CheckTopic
	for topic, works := range map[string]bool{"t.a*b": true, "t.*a": true, "t.a>": true, "t.a>b": false, "t.>a": false, "t.a>.b": false, "t.a>>": false} {
		require.NoError(t, check(topic, false), topic)
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic, Data: []byte("x")}), topic)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		events, end, err := d.(broker.Receiver).Receive(ctx, contrib.SubscribeRequest{Topic: topic}, false)
		if works {
			require.NoError(t, check(topic, true), topic)
			require.NoError(t, err, topic)
			next, stop := iter.Pull2(events)
			event, err, ok := next()
			require.True(t, ok, topic)
			require.NoError(t, err, topic)
			require.Equal(t, topic, event.Topic)
			stop()
			end()
		} else {
			require.ErrorContains(t, check(topic, true), "only at the end", topic)
			require.ErrorIs(t, err, natsjetstream.ErrInvalidSubject, topic)
		}
		cancel()
	}
}

// The server drops only a CloudEvent that the topic already had.
func TestEventsWithTheSameID(t *testing.T) {
	t.Parallel()
	d, stream := start(t, map[string]string{"consumerID": "app"})
	for _, tt := range []struct {
		topic, data string
		kept        uint64 // events after this one
	}{
		{"a", `{"specversion": "1.0", "id": "42"}`, 1},
		{"a", `{"specversion": "1.0", "id": "42"}`, 1},
		{"b", `{"specversion": "1.0", "id": "42"}`, 2},
		{"a", `{"id": "42", "status": "paid"}`, 3},
		{"a", `{"id": "42", "status": "shipped"}`, 4},
		{"a", `{"specversion": "1.0", "id": "42", "source": "/shop/eu"}`, 5},
		{"a", `{"specversion": "1.0", "id": "42", "source": "/shop/us"}`, 6},
		{"a", `{"specversion": "1.0", "id": "42 ", "source": "/shop/us"}`, 7},
		{"a", `{"specversion": "1.0", "id": "42", "source": "/shop/us"}`, 7},
		{"a", `{"specversion": "1.0", "id": "17", "type": "created", "data": 1}`, 8},
		{"a", `{"specversion": "1.0", "id": "17", "type": "paid", "data": 1}`, 9},
		{"a", `{"specversion": "1.0", "id": "17", "type": "paid", "data": 2}`, 10},
		{"a", `{"specversion": "1.0", "id": "17", "type": "paid", "data": 2, "time": "2030-01-01T00:00:00Z"}`, 10},
		{"a", `{"specversion": "1.0", "id": "17", "type": "paid", "data_base64": "AA=="}`, 11},
		{"a", `{"specversion": "1.0", "id": "17", "type": "paid", "data_base64": "AQ=="}`, 12},
	} {
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: tt.topic, Data: []byte(tt.data)}))
		info, err := stream.Info(t.Context())
		require.NoError(t, err)
		require.Equal(t, tt.kept, info.State.Msgs, tt)
	}
}

// The server tells a waiting driver that its consumer is gone. It cannot tell a driver that does not
// wait, because the app is busy.
func TestDeletedConsumer(t *testing.T) {
	for _, app := range []string{"idle", "busy"} {
		t.Run(app, func(t *testing.T) {
			t.Parallel()
			d, stream := start(t, map[string]string{"consumerID": "app", "deliverPolicy": "new"})
			next, end := subscribe(t, d, false)
			name := consumers(t, stream)[0]
			deleted := make(chan error, 1)
			remove := func() { deleted <- stream.DeleteConsumer(t.Context(), name) }
			if app == "busy" {
				for range 10 { // all that the driver has asked for
					publish(t, d, "before")
					requireNext(t, next, "before")
				}
				remove()
			} else {
				time.AfterFunc(100*time.Millisecond, remove)
			}
			_, err := next()
			require.Error(t, err, "the block subscribes again after an error")
			require.NoError(t, <-deleted) // until then, the server may remove the files of a new consumer
			end()
			next, _ = subscribe(t, d, false)
			publish(t, d, "after")
			requireNext(t, next, "after")
		})
	}
}

// An app continues where it stopped, whatever its ackPolicy is.
//
// Settings of pubsub.jetstream: ackPolicy, natsURL.
func TestAckPolicy(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]natsjetstream.AckPolicy{
		"": natsjetstream.AckExplicitPolicy, "explicit": natsjetstream.AckExplicitPolicy, "all": natsjetstream.AckAllPolicy, "none": natsjetstream.AckNonePolicy,
	} {
		d, stream := start(t, map[string]string{"consumerID": "app", "ackPolicy": policy})
		next, _ := subscribe(t, d, false)
		consumer, err := stream.Consumer(t.Context(), consumers(t, stream)[0])
		require.NoError(t, err, policy)
		require.Equal(t, want, consumer.CachedInfo().Config.AckPolicy)
		publish(t, d, "x")
		requireNext(t, next, "x")
	}
}

// A component that names its consumer has a push consumer, as in Dapr.
//
// Settings of pubsub.jetstream: durableName.
func TestNamedConsumer(t *testing.T) {
	d, stream := start(t, map[string]string{"consumerID": "app", "durableName": "mine"})
	next, end := subscribe(t, d, false)
	_, err := stream.PushConsumer(t.Context(), "mine")
	require.NoError(t, err)
	publish(t, d, "x")
	require.NoError(t, requireNext(t, next, "x").Postpone(0))
	require.NoError(t, requireNext(t, next, "x").Acknowledge())
	end()
	eventually.True(t, func() bool {
		consumer, err := stream.PushConsumer(t.Context(), "mine")
		return err == nil && !consumer.CachedInfo().PushBound
	}, "the server notices the end")
	next, _ = subscribe(t, d, false)
	publish(t, d, "y")
	requireNext(t, next, "y")
}

func TestWrongSettings(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		settings map[string]string
		want     string
	}{
		{nil, "natsURL is missing: write the address of the server, such as nats://localhost:4222"},
		{map[string]string{"natsURL": "x", "jwt": "a"}, "jwt and seedKey must be given together"},
		{map[string]string{"natsURL": "x", "tls_client_key": "a"}, "tls_client_cert and tls_client_key must be given together"},
		{map[string]string{"natsURL": "x", "deliverPolicy": "old"}, `deliverPolicy is "old": use all, last, new, sequence or time`},
		{map[string]string{"natsURL": "x", "concurrencyMode": "two"}, "invalid concurrencyMode two"},
	} {
		d := jetstream.New(logger.NewLogger(t.Name()))
		require.EqualError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: tt.settings}}), tt.want)
	}
}
