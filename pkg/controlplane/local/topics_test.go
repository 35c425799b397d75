package local

import (
	"log/slog"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

func TestDeleteTopics(t *testing.T) {
	key, signed := newKey(t)
	b, err := startBroker(t.Context(), t.TempDir(), 0, key, slog.New(slog.DiscardHandler), brokerOptions{})
	require.NoError(t, err)
	defer b.close()
	conn, err := dial(b, signed)
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	for name, topic := range map[string]string{"a": "onesales", "b": "onesales.new", "c": "twosales"} {
		_, err = js.CreateConsumer(t.Context(), streamName, jetstream.ConsumerConfig{Durable: name, FilterSubject: topic})
		require.NoError(t, err)
		_, err = js.Publish(t.Context(), topic, nil)
		require.NoError(t, err)
	}

	require.NoError(t, b.deleteTopics(t.Context(), "one"))
	require.EqualValues(t, 1, b.messages())
	_, err = js.Consumer(t.Context(), streamName, "a")
	require.ErrorIs(t, err, jetstream.ErrConsumerNotFound)
	other, err := js.Consumer(t.Context(), streamName, "c")
	require.NoError(t, err)
	require.EqualValues(t, 1, other.CachedInfo().NumPending)

	// The removal of the last messages is no loss of files.
	require.NoError(t, b.deleteTopics(t.Context(), "two"))
	require.NoError(t, b.checkFiles())
	_, err = js.Publish(t.Context(), "onesales", nil)
	require.NoError(t, err)
	require.NoError(t, b.checkFiles())
	require.EqualValues(t, 1, b.messages())
}
