package raced

import (
	"bytes"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"slices"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// changedSettings checks that a queue with a failed and a waiting event stays in use when its settings change.
func (r *rabbit) changedSettings(t *testing.T) {
	for topic, tt := range map[string]struct{ before, after, subscription properties }{
		"changed-length":    {after: properties{"maxLen": "50"}},
		"changed-kept":      {before: properties{"deletedWhenUnused": "true"}},
		"changed-temporary": {after: properties{"deletedWhenUnused": "true"}},
		"changed-durable":   {before: properties{"durable": "false"}},
		"changed-type":      {subscription: properties{"queueType": "quorum"}},
		"changed-priority":  {subscription: properties{"maxPriority": "3"}},
		"changed-dead":      {after: properties{"enableDeadLetter": "true"}},
	} {
		old := r.open(t, tt.before)
		s := subscribe(t, old, topic, nil)
		for _, data := range []string{"handled", "failed", "waiting"} {
			publish(t, old, topic, data, nil)
		}
		require.NoError(t, s.expect(t, "handled").Acknowledge())
		require.NoError(t, s.expect(t, "failed").Postpone(0))
		s.end()

		var log lockedbuffer.Buffer
		d := openDriver(t, rabbitmq.New(telemetry.ForDriver(slog.New(slog.NewTextHandler(&log, nil)))), r.settings(tt.after))
		s = subscribe(t, d, topic, tt.subscription)
		require.Contains(t, log.String(), "the queue app-"+topic+" continues with its earlier settings")
		require.ElementsMatch(t, []string{"failed", "waiting"}, []string{string(next(t, s.events).Data), string(next(t, s.events).Data)}, topic)
		publish(t, d, topic, "new", nil)
		event := s.expect(t, "new")
		if tt.after["enableDeadLetter"] != "" { // the queue has no dead-letter exchange
			require.NoError(t, event.Reject())
			require.Equal(t, "new", string(r.take(t, "dlq-app-"+topic).Body))
		}
	}

	direct := r.open(t, properties{"exchangeKind": "direct"})
	require.ErrorContains(t, direct.Publish(t.Context(), &contrib.PublishRequest{Topic: "changed-length"}), "inequivalent arg 'type'")
	invalid := contrib.SubscribeRequest{Topic: "changed-invalid", Metadata: properties{"queueType": "quorum", "maxPriority": "3"}}
	_, _, err := r.open(t, nil).Receive(t.Context(), invalid, false)
	require.ErrorContains(t, err, "x-max-priority")

	invoke(t, r.openBinding(t, r.address, properties{"queueName": "changed-binding", "durable": "false"}), "waiting", nil)
	b := r.openBinding(t, r.address, properties{"queueName": "changed-binding", "durable": "true", "maxPriority": "2"})
	require.Equal(t, "waiting", string(next(t, read(t, b, nil)).Data))
}

// withoutTransientQueues returns the address of a relay that refuses queues as RabbitMQ 4.3 does. It closes the
// connection for one that is neither durable nor exclusive, and makes x-queue-mode invalid.
func withoutTransientQueues(t *testing.T, address string) string {
	t.Helper()
	const (
		protocolHeader, frameHeader = 8, 7
		passiveDurableOrExclusive   = 0b111
		declareQueue                = "\x00\x32\x00\x0a"
		// This is the frame connection.close, with the code 541 and the text "deprecated".
		refusal = "\x01\x00\x00\x00\x00\x00\x15\x00\x0a\x00\x32\x02\x1d\x0adeprecated" + declareQueue + "\xce"
	)
	return servers.Relay(t, address, func(client, server net.Conn) {
		go io.Copy(client, server)
		go func() {
			defer client.Close()
			defer server.Close()
			io.CopyN(server, client, protocolHeader)
			for header := make([]byte, frameHeader); ; {
				if _, err := io.ReadFull(client, header); err != nil {
					return
				}
				rest := make([]byte, binary.BigEndian.Uint32(header[3:])+1)
				io.ReadFull(client, rest)
				// The arguments are two unused bytes, the length of the name, the name and the flags.
				arguments, declares := bytes.CutPrefix(rest, []byte(declareQueue))
				if declares && arguments[3+int(arguments[2])]&passiveDurableOrExclusive == 0 {
					io.WriteString(client, refusal)
					io.Copy(io.Discard, client)
					return
				}
				server.Write(slices.Concat(header, bytes.ReplaceAll(rest, []byte("lazy"), []byte("gone"))))
			}
		}()
	})
}

func (r *rabbit) refusedTransientQueues(t *testing.T) {
	address := withoutTransientQueues(t, r.address)
	b := r.openBinding(t, address, properties{"queueName": "transient", "durable": "false"})
	invoke(t, b, "x", nil)
	require.Equal(t, "x", string(next(t, read(t, b, nil)).Data))
	r.requireQueue(t, "transient", true, false, nil)

	d := r.open(t, properties{
		"connectionString": "amqp://guest:guest@" + address + "?connection_timeout=60000", "durable": "false", "deletedWhenUnused": "true", "enableDeadLetter": "true",
	})
	first := subscribe(t, d, "transient-1", nil)
	publish(t, d, "transient-1", "held", nil)
	held := first.expect(t, "held")
	second := subscribe(t, d, "transient-2", nil)
	require.NoError(t, held.Acknowledge(), "the refusal has not closed the connection of the first subscription")
	publish(t, d, "transient-2", "x", nil)
	require.NoError(t, second.expect(t, "x").Postpone(0))
	require.NoError(t, second.expect(t, "x").Reject())
	require.Equal(t, "x", string(r.take(t, "dlq-app-transient-2").Body))
}
