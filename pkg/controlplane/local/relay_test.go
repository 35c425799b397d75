package local

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"
)

// BenchmarkRelay reports the median time of a publication to a plain server, and to the broker with its relay and its
// check of the files. The two alternate, so that other load affects both.
func BenchmarkRelay(b *testing.B) {
	server, err := natsserver.NewServer(&natsserver.Options{Host: "127.0.0.1", Port: natsserver.RANDOM_PORT, JetStream: true, StoreDir: b.TempDir(), NoSigs: true})
	require.NoError(b, err)
	server.Start()
	defer server.WaitForShutdown()
	defer server.Shutdown()
	require.True(b, server.ReadyForConnections(patience))
	key, signed := newKey(b)
	broker, err := startBroker(b.Context(), b.TempDir(), 0, key, slog.New(slog.DiscardHandler), brokerOptions{noSync: true})
	require.NoError(b, err)
	defer broker.close()

	connect := func(address string, options ...nats.Option) nats.JetStreamContext {
		conn, err := nats.Connect(address, append(options, nats.Timeout(patience))...)
		require.NoError(b, err)
		b.Cleanup(conn.Close)
		js, err := conn.JetStream(nats.MaxWait(patience))
		require.NoError(b, err)
		return js
	}
	clients := [2]nats.JetStreamContext{connect(server.ClientURL()), connect(broker.address(), signed)}
	_, err = clients[0].AddStream(&nats.StreamConfig{Name: streamName, Subjects: []string{"orders"}})
	require.NoError(b, err)

	var times [2][]time.Duration
	event := make([]byte, 500)
	for b.Loop() {
		for i, js := range clients {
			start := time.Now()
			_, err := js.Publish("orders", event)
			times[i] = append(times[i], time.Since(start))
			require.NoError(b, err)
		}
	}
	for i, unit := range []string{"baseline-ns", "relayed-ns"} {
		slices.Sort(times[i])
		b.ReportMetric(float64(times[i][len(times[i])/2]), unit)
	}
}
