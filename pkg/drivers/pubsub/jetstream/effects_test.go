package jetstream_test

import (
	"context"
	"encoding/json"
	"iter"
	"strconv"
	"strings"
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
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func open(t *testing.T, address string, settings map[string]string) contrib.PubSub {
	t.Helper()
	d := jetstream.New(logger.NewLogger(t.Name()))
	settings = broker.WithDefaults(settings, map[string]string{"natsURL": address, "consumerID": "app"})
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

// spy returns a subscription to what others send to a subject.
func spy(t *testing.T, address, subject string) *nats.Subscription {
	t.Helper()
	conn, err := nats.Connect(address, nats.Timeout(patience))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	messages, err := conn.SubscribeSync(subject)
	require.NoError(t, err)
	require.NoError(t, conn.FlushTimeout(patience))
	return messages
}

// Settings of pubsub.jetstream: consumerID, deliverPolicy, startSequence, startTime, ackWait, backOff, maxDeliver, maxAckPending.
// Settings of pubsub.jetstream: replicas, memoryStorage, queueGroupName, flowControl, streamName.
func TestSettingsReachTheConsumer(t *testing.T) {
	t.Parallel()
	server := map[string]string{}
	_, stream := start(t, server)
	type fields = map[string]any
	for i, tt := range []struct {
		settings map[string]string
		want     fields
		pushOnly bool
	}{
		{settings: map[string]string{"deliverPolicy": "last", "ackWait": "7s"}, want: fields{"deliver_policy": "last", "ack_wait": 7e9}},
		{settings: map[string]string{"deliverPolicy": "new", "ackPolicy": "none"}, want: fields{"deliver_policy": "new", "ack_policy": "none"}},
		{settings: map[string]string{"deliverPolicy": "sequence", "startSequence": "42"}, want: fields{"opt_start_seq": 42.0}},
		{settings: map[string]string{"deliverPolicy": "time", "startTime": "1640995200"}, want: fields{"opt_start_time": "2022-01-01T00:00:00Z"}},
		{settings: map[string]string{"backOff": "[1s, 2s, 4s]", "maxDeliver": "5"}, want: fields{"backoff": []any{1e9, 2e9, 4e9}, "max_deliver": 5.0}},
		{settings: map[string]string{"backOff": "1s, 2s", "maxAckPending": "9"}, want: fields{"backoff": []any{1e9, 2e9}, "max_ack_pending": 9.0}},
		{settings: map[string]string{"replicas": "1", "memoryStorage": "true", "streamName": "events"}, want: fields{"num_replicas": 1.0, "mem_storage": true}},
		{settings: map[string]string{"queueGroupName": "workers"}, want: fields{"deliver_group": "workers"}, pushOnly: true},
		{
			settings: map[string]string{"flowControl": "true", "heartbeat": "2s", "rateLimit": "1000"},
			want:     fields{"flow_control": true, "idle_heartbeat": 2e9, "rate_limit_bps": 1000.0}, pushOnly: true,
		},
	} {
		for _, setting := range []string{"consumerID", "durableName"} {
			if tt.pushOnly && setting == "consumerID" {
				continue
			}
			name := strings.ToLower(setting) + strconv.Itoa(i)
			_, end := subscribe(t, open(t, server["natsURL"], broker.WithDefaults(tt.settings, map[string]string{setting: name})), false)
			end()
			var got fields
			for info := range stream.ListConsumers(t.Context()).Info() {
				if strings.HasPrefix(info.Name, name) {
					config, err := json.Marshal(info.Config)
					require.NoError(t, err)
					require.NoError(t, json.Unmarshal(config, &got))
				}
			}
			for field, want := range tt.want {
				require.Equal(t, want, got[field], "%s of %s", field, name)
			}
		}
	}
	d := open(t, server["natsURL"], map[string]string{"streamName": "other"})
	_, _, err := d.(broker.Receiver).Receive(t.Context(), contrib.SubscribeRequest{Topic: "a"}, false)
	require.ErrorIs(t, err, natsjetstream.ErrStreamNotFound)
}

// Settings of pubsub.jetstream: domain, apiPrefix.
func TestSubjectsOfTheAPI(t *testing.T) {
	t.Parallel()
	address := natstest.JetStream(t, "a")
	for _, tt := range [][3]string{{"domain", "hub", "$JS.hub.API"}, {"apiPrefix", "imported", "imported"}} {
		for _, durable := range []string{"", "mine"} {
			requests := spy(t, address, tt[2]+".CONSUMER.INFO.events.*")
			d := open(t, address, map[string]string{tt[0]: tt[1], "streamName": "events", "durableName": durable})
			result := make(chan error)
			go func() {
				_, _, err := d.(broker.Receiver).Receive(t.Context(), contrib.SubscribeRequest{Topic: "a"}, false)
				result <- err
			}()
			request, err := requests.NextMsg(patience)
			require.NoError(t, err)
			require.NoError(t, request.Respond([]byte(`{"error": {"code": 500, "description": "the other account"}}`)))
			require.ErrorContains(t, <-result, "the other account")
		}
	}
}

// Settings of pubsub.jetstream: concurrency, concurrencyMode.
func TestConcurrency(t *testing.T) {
	t.Parallel()
	address := natstest.JetStream(t, "a")
	for _, setting := range []string{"concurrency", "concurrencyMode"} {
		for mode, want := range map[string]int{"": 10, "single": 1, "parallel": 100} {
			require.Equal(t, want, open(t, address, map[string]string{setting: mode}).(broker.Declarer).Behaviour().Parallel, setting, mode)
		}
	}
}

// Settings of pubsub.jetstream: heartbeat.
func TestRequestsForEvents(t *testing.T) {
	t.Parallel()
	address := natstest.JetStream(t, "a")
	requests := spy(t, address, "$JS.API.CONSUMER.MSG.NEXT.>")
	d := open(t, address, map[string]string{"heartbeat": "9s"})
	publish(t, d, "x")
	req := contrib.SubscribeRequest{Topic: "a", BulkSubscribeConfig: contrib.BulkSubscribeConfig{MaxMessagesCount: 100}}
	ctx, cancel := context.WithCancel(t.Context())
	events, end, err := d.(broker.Receiver).Receive(ctx, req, false)
	require.NoError(t, err)
	defer end()
	defer cancel()
	for _, err := range events {
		require.NoError(t, err)
		break
	}
	request, err := requests.NextMsg(patience)
	require.NoError(t, err)
	require.Contains(t, string(request.Data), `"batch":100`)
	require.Contains(t, string(request.Data), `"idle_heartbeat":9000000000`)
}

// With one byte a second, the second event would arrive after days.
//
// Settings of pubsub.jetstream: rateLimit.
func TestRateLimit(t *testing.T) {
	t.Parallel()
	d, _ := start(t, map[string]string{"consumerID": "app", "rateLimit": "8"})
	for range 2 {
		publish(t, d, strings.Repeat("x", 900<<10))
	}
	ctx, cancel := context.WithCancel(t.Context())
	events, end, err := d.(broker.Receiver).Receive(ctx, contrib.SubscribeRequest{Topic: "a"}, false)
	require.NoError(t, err)
	defer end()
	defer cancel()
	next, stop := iter.Pull2(events)
	defer stop()
	_, err, _ = next()
	require.NoError(t, err)
	defer time.AfterFunc(time.Second, cancel).Stop()
	_, _, arrived := next()
	require.False(t, arrived)
}

func TestBulkPublish(t *testing.T) {
	t.Parallel()
	const events, tooLarge, tooLargeForStream, repeated = 500, 100, 200, 300
	server := map[string]string{}
	_, stream := start(t, server)
	conn, err := nats.Connect(server["natsURL"], nats.Timeout(patience))
	require.NoError(t, err)
	defer conn.Close()
	js, err := natsjetstream.New(conn)
	require.NoError(t, err)
	config := stream.CachedInfo().Config
	config.MaxMsgSize = 1000
	_, err = js.UpdateStream(t.Context(), config)
	require.NoError(t, err)
	cable := servers.NewCable(t, strings.TrimPrefix(server["natsURL"], "nats://"))
	d := open(t, cable.Address, nil)

	req := &contrib.BulkPublishRequest{Topic: "a"}
	var want []string
	for i := range events {
		data := `{"specversion": "1.0", "id": "` + strconv.Itoa(i) + `"}`
		switch i {
		case tooLarge:
			data = strings.Repeat("x", 2<<20)
		case tooLargeForStream:
			data = strings.Repeat("x", 2000)
		case repeated:
			data = want[0]
		default:
			want = append(want, data)
		}
		req.Entries = append(req.Entries, contrib.BulkMessageEntry{EntryId: strconv.Itoa(i), Event: []byte(data), Metadata: map[string]string{"baggage": "a=b"}})
	}
	var response contrib.BulkPublishResponse
	require.Less(t, cable.RoundTrips(func() { response, err = d.(contrib.BulkPublisher).BulkPublish(t.Context(), req) }), 50)
	require.Error(t, err)
	require.Len(t, response.FailedEntries, 2)
	require.Equal(t, strconv.Itoa(tooLarge), response.FailedEntries[0].EntryId)
	require.ErrorIs(t, response.FailedEntries[0].Error, nats.ErrMaxPayload)
	require.Equal(t, strconv.Itoa(tooLargeForStream), response.FailedEntries[1].EntryId)
	require.ErrorContains(t, response.FailedEntries[1].Error, "exceeds maximum")
	next, _ := subscribe(t, d, false)
	for _, data := range want {
		require.Equal(t, "a=b", requireNext(t, next, data).Metadata["baggage"])
	}

	response, err = d.(contrib.BulkPublisher).BulkPublish(t.Context(), &contrib.BulkPublishRequest{Topic: "no-stream", Entries: req.Entries[:3]})
	require.ErrorIs(t, err, natsjetstream.ErrNoStreamResponse)
	require.Len(t, response.FailedEntries, 3)
}

func TestPushConsumersShareTheConnection(t *testing.T) {
	t.Parallel()
	cable := servers.NewCable(t, natstest.JetStream(t, "t.>"))
	d := open(t, cable.Address, map[string]string{"queueGroupName": "workers"})
	arrived := make(chan string, 10)
	for i := range cap(arrived) {
		topic := "t." + strconv.Itoa(i)
		require.NoError(t, d.Subscribe(t.Context(), contrib.SubscribeRequest{Topic: topic}, func(_ context.Context, m *contrib.NewMessage) error {
			arrived <- m.Topic
			return nil
		}))
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic}))
		eventually.True(t, func() bool { return len(arrived) > 0 }, "an event arrives")
		require.Equal(t, topic, <-arrived)
	}
	require.Equal(t, 1, cable.Connections())
}

// The server must not forget an event because the sidecar has begun with it.
func TestAParallelPushConsumerAcknowledgesOnlyWhatSucceeds(t *testing.T) {
	t.Parallel()
	d, _ := start(t, map[string]string{"consumerID": "app", "durableName": "mine", "concurrencyMode": "parallel"})
	next, _ := subscribe(t, d, false)
	publish(t, d, "slow")
	slow := requireNext(t, next, "slow")
	publish(t, d, "quick")
	require.NoError(t, requireNext(t, next, "quick").Acknowledge())
	require.NoError(t, slow.Postpone(0))
	requireNext(t, next, "slow")
}
