package local

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

// smallDisk returns a directory with room for 2 MB, and a function that makes more room.
func smallDisk(t *testing.T) (dir string, grow func()) {
	t.Helper()
	dir = smalldisk.New(t, 2)
	return dir, func() {
		t.Helper()
		require.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT, "size=20m"))
	}
}

var large = strings.Repeat("x", 300_000)

func TestBrokerOnAFullDisk(t *testing.T) {
	dir, grow := smallDisk(t)
	key, signed := newKey(t)
	b, err := startBroker(t.Context(), dir, 0, key, slog.New(slog.DiscardHandler), brokerOptions{})
	require.NoError(t, err, "it must start although the messages of a week may need more room")
	defer b.close()
	conn, err := dial(b, signed)
	require.NoError(t, err)
	defer conn.Close()
	js, err := conn.JetStream(nats.MaxWait(patience))
	require.NoError(t, err)
	events, err := js.PullSubscribe("a", "app", nats.BindStream(streamName))
	require.NoError(t, err)

	// The broker does not respond to the message that it cannot store.
	published := 0
	for full := false; !full; {
		ack, err := js.PublishAsync("a", []byte(large))
		require.NoError(t, err)
		eventually.True(t, func() bool {
			select {
			case <-ack.Ok():
				published++
				return true
			default:
				full = storageProblem(b.server.Healthz) != ""
				return full
			}
		}, "the message is stored, or the disk is full")
	}
	require.Positive(t, published)
	b.repair()
	_, err = js.Publish("a", []byte("refused"))
	require.ErrorContains(t, err, "the disk of "+dir+" is full; free some space there")
	require.Equal(t, 1, b.clients())

	grow()
	b.repair()
	_, err = js.Publish("a", []byte("after"))
	require.NoError(t, err)
	messages, err := events.Fetch(published+1, nats.MaxWait(patience))
	require.NoError(t, err)
	require.Len(t, messages, published+1)
	require.Equal(t, "after", string(messages[published].Data))
}

func TestRedisOnAFullDisk(t *testing.T) {
	ctx := t.Context()
	dir, grow := smallDisk(t)
	file := filepath.Join(dir, "6379")
	c := openRedis(t, file)
	require.NoError(t, c.Set(ctx, "before", 1, 0).Err())
	var err error
	for err == nil {
		err = c.RPush(ctx, "list", large).Err()
	}
	require.ErrorContains(t, err, "is the disk full? Free some space in "+dir)
	require.ErrorContains(t, c.Set(ctx, "before", 2, 0).Err(), "is the disk full?")
	require.Equal(t, "1", c.Get(ctx, "before").Val())

	grow()
	require.NoError(t, c.Set(ctx, "after", 1, 0).Err())
	length := c.LLen(ctx, "list").Val()
	require.Positive(t, length)
	data, err := os.ReadFile(file) // a kill leaves it so
	require.NoError(t, err)
	file = filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.WriteFile(file, data, 0o600))
	c = openRedis(t, file)
	require.Equal(t, []any{"1", "1"}, c.MGet(ctx, "before", "after").Val())
	require.Equal(t, length, c.LLen(ctx, "list").Val())
}
