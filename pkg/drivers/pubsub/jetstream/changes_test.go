package jetstream_test

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go"
	natsjetstream "github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/jetstream"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
)

type properties = map[string]string

// change handles one event with some settings, and returns a driver with others. The stream has a second event by then.
func change(t *testing.T, kind string, before, after properties) (contrib.PubSub, func() *natsjetstream.ConsumerInfo, *lockedbuffer.Buffer) {
	t.Helper()
	common := properties{"consumerID": "app", kind: "app"}
	first := broker.WithDefaults(before, common)
	old, stream := start(t, first)
	info := func() *natsjetstream.ConsumerInfo {
		all := stream.ListConsumers(t.Context()).Info()
		consumer := <-all
		require.Nil(t, <-all, "a second consumer")
		return consumer
	}
	next, end := subscribe(t, old, false)
	publish(t, old, "handled")
	require.NoError(t, requireNext(t, next, "handled").Acknowledge())
	eventually.True(t, func() bool { return info().NumAckPending == 0 }, "the server has the acknowledgment")
	end()
	eventually.True(t, func() bool { return !info().PushBound && info().NumWaiting == 0 }, "the subscription has ended")
	publish(t, old, "waiting")

	log := new(lockedbuffer.Buffer)
	d := jetstream.New(telemetry.ForDriver(slog.New(slog.NewTextHandler(log, nil))))
	common["natsURL"] = first["natsURL"]
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: broker.WithDefaults(after, common)}}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d, info, log
}

func TestChangedSettingsKeepTheConsumer(t *testing.T) {
	t.Parallel()
	later := strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10)
	byTime := properties{"deliverPolicy": "time", "startTime": "1700000000"}
	for name, tt := range map[string]struct {
		before, after properties
		kept          string // the settings that the warning names
		pushOnly      bool
	}{
		"no start any more":     {before: byTime},
		"a later start":         {before: byTime, after: properties{"deliverPolicy": "time", "startTime": later}, kept: "startTime"},
		"an earlier start":      {before: properties{"deliverPolicy": "new"}, after: byTime, kept: "deliverPolicy, startTime"},
		"a sequence":            {after: properties{"deliverPolicy": "sequence", "startSequence": "1"}, kept: "deliverPolicy, startSequence"},
		"memory":                {after: properties{"memoryStorage": "true"}, kept: "memoryStorage"},
		"no acknowledgments":    {after: properties{"ackPolicy": "none"}, kept: "ackPolicy"},
		"single ones after all": {before: properties{"ackPolicy": "all"}, kept: "ackPolicy"},
		"flow control":          {after: properties{"flowControl": "true", "heartbeat": "5s"}, kept: "heartbeat, flowControl", pushOnly: true},
		"another group":         {before: properties{"queueGroupName": "a"}, after: properties{"queueGroupName": "b"}, kept: "queueGroupName", pushOnly: true},
	} {
		for _, kind := range []string{"consumerID", "durableName"} {
			if tt.pushOnly && kind == "consumerID" {
				continue
			}
			t.Run(name+" with "+kind, func(t *testing.T) {
				d, info, log := change(t, kind, tt.before, broker.WithDefaults(tt.after, properties{"ackWait": "77s"}))
				next, _ := subscribe(t, d, false)
				require.NoError(t, requireNext(t, next, "waiting").Acknowledge())
				eventually.True(t, func() bool { return info().AckFloor.Stream == 2 }, "the server has the acknowledgment")
				require.Equal(t, 77*time.Second, info().Config.AckWait, "what can change does")
				if tt.before["ackPolicy"] == "all" {
					require.Equal(t, 1, info().Config.MaxAckPending, "no event may acknowledge another")
				}
				if tt.kept == "" {
					require.NotContains(t, log.String(), "WARN")
				} else {
					require.Contains(t, log.String(), "continues with its earlier values: "+tt.kept+`"`)
				}
			})
		}
	}
}

func TestAConsumerWithoutAcknowledgmentsIsNotUsedForSafeDelivery(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"consumerID", "durableName"} {
		d, info, _ := change(t, kind, properties{"ackPolicy": "none"}, nil)
		_, _, err := d.(broker.Receiver).Receive(t.Context(), contrib.SubscribeRequest{Topic: "a"}, false)
		require.ErrorContains(t, err, "delete the consumer after you set deliverPolicy to sequence and startSequence to 2")
		require.EqualValues(t, 1, info().NumPending)
	}
}

func TestADurableNameStaysWithItsTopic(t *testing.T) {
	t.Parallel()
	d, info, _ := change(t, "durableName", nil, properties{"ackWait": "77s"})
	_, _, err := d.(broker.Receiver).Receive(t.Context(), contrib.SubscribeRequest{Topic: "b"}, false)
	require.ErrorContains(t, err, "the consumer app is for the topic a")
	require.Equal(t, "a", info().Config.FilterSubject)
}

// The prefix leads to a relay that refuses updates, as a server of version 2.9 does for maxDeliver.
func TestARefusedUpdateKeepsTheConsumer(t *testing.T) {
	t.Parallel()
	address := natstest.JetStream(t, "a")
	conn, err := nats.Connect(address, nats.Timeout(patience))
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.Subscribe("old.>", func(m *nats.Msg) {
		if strings.HasPrefix(m.Subject, "old.CONSUMER.CREATE.") {
			m.Respond([]byte(`{"error": {"code": 500, "err_code": 10012, "description": "max deliver can not be updated"}}`))
			return
		}
		conn.PublishRequest("$JS.API"+strings.TrimPrefix(m.Subject, "old"), m.Reply, m.Data)
	})
	require.NoError(t, err)
	require.NoError(t, conn.FlushTimeout(patience))
	for _, durable := range []string{"", "mine"} {
		old := open(t, address, properties{"durableName": durable, "deliverPolicy": "new"})
		_, end := subscribe(t, old, false)
		end()
		next, _ := subscribe(t, open(t, address, properties{"durableName": durable, "apiPrefix": "old", "maxDeliver": "5"}), false)
		publish(t, old, durable)
		requireNext(t, next, durable)
	}
}
