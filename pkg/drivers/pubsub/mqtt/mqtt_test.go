package mqtt_test

import (
	"context"
	"maps"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	client "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/mqtt"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func open(t *testing.T, address string, settings map[string]string) contrib.PubSub {
	t.Helper()
	all := map[string]string{"url": "mqtt://" + address, "consumerID": "app"}
	maps.Copy(all, settings)
	d := mqtt.New(telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: all}}))
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

// strict is a server that accepts only the client ID "app", refuses the topic "secret", and closes the connection
// instead of confirming the event "lost". It counts the events that it gets.
func strict(t *testing.T) (address string, events *atomic.Int32) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	events = new(atomic.Int32)
	serve := func(conn net.Conn) {
		defer conn.Close()
		for {
			request, _ := packets.ReadPacket(conn)
			switch p := request.(type) {
			case *packets.ConnectPacket:
				response := packets.NewControlPacket(packets.Connack).(*packets.ConnackPacket)
				if p.ClientIdentifier != "app" {
					response.ReturnCode = packets.ErrRefusedIDRejected
				}
				response.Write(conn)
			case *packets.SubscribePacket:
				response := packets.NewControlPacket(packets.Suback).(*packets.SubackPacket)
				response.MessageID, response.ReturnCodes = p.MessageID, []byte{1}
				if p.Topics[0] == "secret" {
					response.ReturnCodes[0] = 0x80
				}
				response.Write(conn)
			case *packets.PublishPacket:
				if events.Add(1); string(p.Payload) == "lost" {
					return
				}
				response := packets.NewControlPacket(packets.Puback).(*packets.PubackPacket)
				response.MessageID = p.MessageID
				response.Write(conn)
			default:
				return
			}
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return l.Addr().String(), events
}

func TestOnlyWhatTheServerAcceptsIsASuccess(t *testing.T) {
	t.Parallel()
	address, events := strict(t)
	d := open(t, address, nil)
	_, _, err := d.(broker.Receiver).Receive(t.Context(), contrib.SubscribeRequest{Topic: "secret"}, false)
	require.ErrorContains(t, err, "subscribe to the topic secret: the MQTT server has refused it")
	_, end, err := d.(broker.Receiver).Receive(t.Context(), contrib.SubscribeRequest{Topic: "open"}, false)
	require.NoError(t, err)
	end()

	require.Error(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: "t", Data: []byte("lost")}))
	require.Eventually(t, func() bool {
		return d.Publish(t.Context(), &contrib.PublishRequest{Topic: "t", Data: []byte("next")}) == nil
	}, time.Minute, 10*time.Millisecond)
	require.EqualValues(t, 2, events.Load(), "an event that has failed is not sent again")
}

// Dapr has one session for all topics of an app. Its events arrive before the app has subscribed to them.
func TestTheSessionOfDapr(t *testing.T) {
	t.Parallel()
	address := servers.MQTT(t)
	dapr := client.NewClient(client.NewClientOptions().AddBroker("mqtt://" + address).SetClientID("app").SetCleanSession(false))
	<-dapr.Connect().Done()
	subscribed := dapr.SubscribeMultiple(map[string]byte{"a": 1, "b/+": 1}, nil)
	<-subscribed.Done()
	require.NoError(t, subscribed.Error())
	dapr.Disconnect(1000)
	publisher := open(t, address, nil)
	for _, topic := range []string{"a", "b/1", "b/2"} {
		require.NoError(t, publisher.Publish(t.Context(), &contrib.PublishRequest{Topic: topic, Data: []byte("x")}))
	}

	d := open(t, address, map[string]string{"clientID": "app"})
	first := func(topic string) (event *broker.Delivery) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		events, end, err := d.(broker.Receiver).Receive(ctx, contrib.SubscribeRequest{Topic: topic}, false)
		require.NoError(t, err)
		defer end()
		for event, err = range events {
			break
		}
		require.NoError(t, err)
		require.NotNil(t, event)
		return event
	}
	require.Equal(t, "b/1", first("b/+").Topic)
	again := first("b/+")
	require.Equal(t, "b/1", again.Topic, "it was not acknowledged")
	require.NoError(t, again.Acknowledge())
	require.Equal(t, "b/2", first("b/+").Topic)
	require.Equal(t, "a", first("a").Topic)
}
