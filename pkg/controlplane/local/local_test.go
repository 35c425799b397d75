package local

import (
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/system/fileguard"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const patience = time.Minute

// newKey returns a key, and the option with which a client signs with it.
func newKey(tb testing.TB) (nkeys.KeyPair, nats.Option) {
	tb.Helper()
	key, err := nkeys.CreateUser()
	require.NoError(tb, err)
	public, err := key.PublicKey()
	require.NoError(tb, err)
	return key, nats.Nkey(public, key.Sign)
}

// dial connects without the client's short time limits and long pauses.
func dial(b *broker, options ...nats.Option) (*nats.Conn, error) {
	return nats.Connect(b.address(), append(options, nats.Timeout(patience), nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond))...)
}

func TestBroker(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	key, signed := newKey(t)
	b, err := startBroker(t.Context(), dir, servers.FreePortNumber(t), key, log, brokerOptions{})
	require.NoError(t, err)
	_, err = dial(b)
	require.ErrorIs(t, err, nats.ErrAuthorization)
	_, stranger := newKey(t)
	_, err = dial(b, stranger)
	require.ErrorIs(t, err, nats.ErrAuthorization)
	conn, err := dial(b, signed)
	require.NoError(t, err)
	defer conn.Close()
	js, err := conn.JetStream(nats.MaxWait(patience))
	require.NoError(t, err)

	// A topic needs no preparation, whatever its name is.
	topics := []string{"orders", "orders.new", "a.b.c.d", "$weird"}
	for _, topic := range topics {
		_, err = js.Publish(topic, []byte("to "+topic))
		require.NoError(t, err)
	}
	for _, command := range []string{"PURGE", "DELETE"} {
		require.NoError(t, conn.Publish("$JS.API.STREAM."+command+"."+streamName, nil))
		require.Eventually(t, func() bool { return conn.LastError() != nil && strings.Contains(conn.LastError().Error(), command) }, patience, 5*time.Millisecond)
	}
	require.EqualValues(t, len(topics), b.messages())

	// The next broker has the messages and, for clients that connect again, the port.
	address := b.address()
	b.close()
	seed, err := key.Seed()
	require.NoError(t, err)
	last := localservice.Service{Broker: address, BrokerKey: string(seed)}
	port, key, err := identity(last)
	require.NoError(t, err)
	b, err = startBroker(t.Context(), dir, port, key, log, brokerOptions{})
	require.NoError(t, err)
	defer b.close()
	require.Equal(t, address, b.address())
	require.Eventually(t, func() bool { return conn.Stats().Reconnects > 0 && conn.IsConnected() }, patience, 5*time.Millisecond)
	for _, topic := range topics {
		sub, err := js.SubscribeSync(topic, nats.BindStream(streamName))
		require.NoError(t, err)
		m, err := sub.NextMsg(patience)
		require.NoError(t, err)
		require.Equal(t, topic, m.Subject)
		require.Equal(t, "to "+topic, string(m.Data))
	}

	// If another program has the port, port and key are new.
	port, key, err = identity(last)
	require.NoError(t, err)
	require.Zero(t, port)
	other, err := key.Seed()
	require.NoError(t, err)
	require.NotEqual(t, seed, other)
}

func TestService(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "local")
	var out lockedbuffer.Buffer
	start := func(idle string) <-chan error {
		ended := make(chan error, 1)
		go func() {
			ended <- Main(t.Context(), []string{"--folder", dir, "--idle", idle}, func(string) (string, bool) { return "", false }, &out, &out)
		}()
		return ended
	}
	ended := start("1h")
	var s localservice.Service
	require.Eventually(t, func() bool {
		s, _ = localservice.Read(dir)
		return s.API != ""
	}, patience, 5*time.Millisecond, "%s", &out)
	require.ErrorIs(t, <-start("1h"), localservice.ErrRunning)

	var status localservice.Status
	require.NoError(t, s.Call(t.Context(), http.MethodGet, "/status", &status))
	require.Zero(t, status.Clients)
	stranger := s
	stranger.Secret = "guess"
	require.EqualError(t, stranger.Call(t.Context(), http.MethodPost, "/stop", nil), "the secret is missing or wrong")
	wait, err := s.Use(t.Context())
	require.NoError(t, err)
	require.NoError(t, s.Call(t.Context(), http.MethodPost, "/stop", nil))
	require.NoError(t, <-ended)
	require.False(t, localservice.Running(dir))
	wait()

	require.NoError(t, <-start("10ms"), "nobody uses it")
}

func TestUnused(t *testing.T) {
	key, signed := newKey(t)
	b, err := startBroker(t.Context(), t.TempDir(), 0, key, slog.New(slog.DiscardHandler), brokerOptions{})
	require.NoError(t, err)
	defer b.close()
	l := &local{broker: b, dir: t.TempDir(), used: time.Now()}
	require.False(t, l.unused(time.Minute))

	conn, err := dial(b, signed)
	require.NoError(t, err)
	l.used = time.Now().Add(-time.Hour)
	require.False(t, l.unused(time.Minute), "a client is connected")
	conn.Close()
	require.Eventually(t, func() bool { return b.clients() == 0 }, patience, 5*time.Millisecond)
	require.False(t, l.unused(time.Minute), "the client has just left")
	l.used = time.Now().Add(-time.Hour)
	require.True(t, l.count(1))
	require.False(t, l.unused(time.Minute), `"dapr run" uses it`)
	l.count(-1)
	l.used = time.Now().Add(-time.Hour)
	require.True(t, l.unused(time.Minute))
	require.False(t, l.count(1), "it ends")

	l.used, l.stopping = time.Now(), false
	l.lock, err = fileguard.New("", fileguard.Target{Path: l.dir})
	require.NoError(t, err)
	defer l.lock.Close()
	require.False(t, l.unused(time.Minute))
	require.NoError(t, os.Remove(l.dir))
	require.True(t, l.unused(time.Minute), "the directory is gone")
}
