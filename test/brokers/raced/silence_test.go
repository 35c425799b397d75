package raced

import (
	"io"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/websocket"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// endAfterSilence returns the error with which an idle subscription ends when the cable goes silent.
func endAfterSilence(t *testing.T, d driver, cable *servers.Cable) error {
	t.Helper()
	events, end, err := d.Receive(t.Context(), contrib.SubscribeRequest{Topic: "idle"}, false)
	require.NoError(t, err)
	t.Cleanup(end)
	time.Sleep(250 * time.Millisecond) // until TCP has acknowledged the last response, or the cable would repeat it for a while
	cable.Forget(t)
	result := make(chan error, 1)
	go func() {
		for _, err := range events {
			result <- err
			return
		}
	}()
	return next(t, result)
}

// silenceWithRareHeartbeats has a heartbeat with which the client would wait for longer than the test.
func (r *rabbit) silenceWithRareHeartbeats(t *testing.T) {
	t.Helper()
	cable := servers.NewCable(t, r.address)
	d := r.open(t, properties{"connectionString": "amqp://guest:guest@" + cable.Address + "?connection_timeout=60000&heartbeat=60"})
	require.ErrorContains(t, endAfterSilence(t, d, cable), "the connection to the RabbitMQ server is lost")
}

func (m *mosquitto) silence(t *testing.T, scheme, address string) {
	t.Helper()
	cable := servers.NewCable(t, address)
	d := m.open(t, properties{"url": scheme + "://any:any@" + cable.Address, "consumerID": "silent-" + scheme})
	require.ErrorContains(t, endAfterSilence(t, d, cable), "the MQTT server does not respond")
}

// webSocket returns an address at which the server speaks MQTT over WebSockets.
func (m *mosquitto) webSocket(t *testing.T) string {
	t.Helper()
	gateway := httptest.NewServer(websocket.Server{Handler: func(client *websocket.Conn) {
		server, err := net.Dial("tcp", m.address)
		if err != nil {
			return
		}
		defer server.Close()
		client.PayloadType = websocket.BinaryFrame
		go io.Copy(client, server)
		io.Copy(server, client)
	}})
	t.Cleanup(gateway.Close)
	return gateway.Listener.Addr().String()
}
