package components

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	client "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func (b *bound) logs(t *testing.T, text string) {
	t.Helper()
	eventually.True(t, func() bool { return strings.Contains(b.log.String(), text) }, "the log says %s", text)
}

// refuses requires that a call gets a 400 that states the rule.
func (b *bound) refuses(t *testing.T, metadata settings, rule string) {
	t.Helper()
	code, response := b.try(t, "create", "0", metadata)
	require.Equal(t, http.StatusBadRequest, code, response)
	require.Contains(t, response, rule)
}

// testNoLoss checks that a failed event arrives again, also after a stop, and that a processed one does not.
func testNoLoss(t *testing.T, b *bound, metadata settings) {
	t.Helper()
	expect := func(want string) event {
		e := next(t, b.events)
		require.Equal(t, want, e.body)
		return e
	}
	b.call(t, "create", "1", metadata)
	stop, wait := b.receive(t)
	expect("1").respond(http.StatusInternalServerError, "")
	for _, code := range []int{http.StatusInternalServerError, http.StatusOK} {
		e := expect("1")
		stop()
		e.respond(code, "")
		wait()
		stop, wait = b.receive(t)
	}
	b.call(t, "create", "2", metadata)
	expect("2").respond(http.StatusOK, "")
}

func TestKafkaBinding(t *testing.T) {
	t.Parallel()
	address, _ := kafkatest.Broker(t, "orders")
	b := openBinding(t, "bindings.kafka", settings{
		"brokers": address, "authType": "none", "consumerGroup": "shop", "initialOffset": "oldest", "backOffDuration": "10ms",
		"topics": "orders,not possible", "publishTopic": "orders",
	})
	testNoLoss(t, b, settings{"partitionKey": "same"})
	b.logs(t, "the topic is blocked: ")
	b.logs(t, "a topic in Kafka has at most 249")
}

func TestMQTTBinding(t *testing.T) {
	t.Parallel()
	address := servers.MQTT(t)
	dapr := client.NewClient(client.NewClientOptions().AddBroker("mqtt://" + address).SetClientID("shop-consumer").SetCleanSession(false))
	<-dapr.Connect().Done()
	subscribed := dapr.Subscribe("orders/+", 1, nil)
	<-subscribed.Done()
	require.NoError(t, subscribed.Error())
	dapr.Disconnect(1000)

	b, eu := openBinding(t, "bindings.mqtt3", settings{"url": "mqtt://" + address, "topic": "orders/+", "consumerID": "shop"}), settings{"topic": "orders/eu"}
	b.refuses(t, settings{"topic": "sms/+4915112345"}, "+ and # are wildcards")
	b.refuses(t, nil, "+ and # are wildcards")
	testNoLoss(t, b, eu) // its first event is in the stored session
	require.NotContains(t, b.log.String(), "the topic is blocked: ")

	for range 20 {
		b.call(t, "create", "3", eu)
	}
	for !strings.Contains(b.log.String(), "the topic is blocked: ") {
		e := next(t, b.events)
		require.Equal(t, "orders/eu", e.header.Get("Topic"))
		e.respond(http.StatusInternalServerError, "")
	}
}

func TestMQTTBindingWithAServerThatRefuses(t *testing.T) {
	t.Parallel()
	address := servers.Relay(t, servers.MQTT(t), func(in, out net.Conn) {
		go func() { _, _ = io.Copy(in, out) }()
		go func() {
			defer in.Close()
			defer out.Close()
			for request, err := packets.ReadPacket(in); err == nil; request, err = packets.ReadPacket(in) {
				switch p := request.(type) {
				case *packets.PublishPacket:
					return
				case *packets.SubscribePacket:
					response := packets.NewControlPacket(packets.Suback).(*packets.SubackPacket)
					response.MessageID, response.ReturnCodes = p.MessageID, []byte{0x80}
					_ = response.Write(in)
				default:
					_ = p.Write(out)
				}
			}
		}()
	})
	b := openBinding(t, "bindings.mqtt3", settings{"url": "mqtt://" + address, "topic": "orders", "consumerID": "shop"})
	b.fails(t, "create", "1", nil, "ERR_INVOKE_OUTPUT_BINDING")
	b.receive(t)
	b.logs(t, "the MQTT server has refused it")
}

func TestRabbitMQBinding(t *testing.T) {
	t.Parallel()
	host := "amqp://guest:guest@" + servers.RabbitMQ(t)
	// With the long wait, the binding does not declare the queue again that the test deletes.
	b := openBinding(t, "bindings.rabbitmq", settings{"host": host, "queueName": "orders", "reconnectWaitInSeconds": "3600"})
	long := strings.Repeat("x", 256)
	b.refuses(t, settings{long: "x"}, "at most 255 bytes")
	b.refuses(t, settings{"messageID": long}, "at most 255 bytes")
	b.refuses(t, settings{"CC": "other"}, "CC and BCC")
	b.refuses(t, settings{"note": strings.Repeat(long, 1000)}, "at most 128000 bytes")
	testNoLoss(t, b, nil)
	b.logs(t, "the topic is blocked: ")

	conn, err := amqp.Dial(host)
	require.NoError(t, err)
	defer conn.Close()
	channel, err := conn.Channel()
	require.NoError(t, err)
	_, err = channel.QueueDelete("orders", false, false, false)
	require.NoError(t, err)
	b.fails(t, "create", "3", nil, "the queue orders does not exist")
	_, err = channel.QueueDeclare("orders", false, false, false, false, amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
	require.NoError(t, err)
	b.fails(t, "create", "3", nil, "has not confirmed")
}

func TestAMissingQueueIsPolledWithPauses(t *testing.T) {
	t.Parallel()
	polls := make(chan time.Time, 2)
	endpoint := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		select {
		case polls <- time.Now():
		default:
		}
		http.Error(w, `{"__type": "QueueDoesNotExist"}`, http.StatusBadRequest)
	}))
	openBinding(t, "bindings.aws.sqs", aws(endpoint).settings(settings{"queueName": "missing"})).receive(t)
	first := next(t, polls)
	require.GreaterOrEqual(t, next(t, polls).Sub(first), time.Second)
}

func TestUnimplementedAcknowledgesNoEvent(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	calls := make(chan struct{}, 1)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
		select {
		case calls <- struct{}{}:
		default:
		}
		return status.Error(codes.Unimplemented, "not yet")
	}))
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	channel, err := app.New(app.Options{Port: l.Addr().(*net.TCPAddr).Port, Protocol: app.GRPC})
	require.NoError(t, err)
	b := openBindingFor(t, channel, "bindings.mqtt3", settings{"url": "mqtt://" + servers.MQTT(t), "topic": "orders", "consumerID": "shop", "retain": "true", "direction": "input, output"})
	b.call(t, "create", "1", nil)
	b.receive(t)
	next(t, calls)
	next(t, calls)
}

func TestAPostIsSentOnce(t *testing.T) {
	t.Parallel()
	var payments atomic.Int32
	b := openBinding(t, "bindings.http", settings{"url": serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/pay" {
			payments.Add(1)
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, r.Header.Get("Idempotency-Key"))
	}))})
	require.Equal(t, "7", b.call(t, "post", "1", settings{"Idempotency-Key": "7"})) // the next call reuses the connection
	b.fails(t, "post", "1", settings{"Idempotency-Key": "7", "path": "pay"}, "ERR_INVOKE_OUTPUT_BINDING")
	require.EqualValues(t, 1, payments.Load())
}
