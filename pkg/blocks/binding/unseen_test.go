package binding_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	contrib "github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestAnEventDoesNotFailWhileTheAppIsAway(t *testing.T) {
	port := servers.FreePortNumber(t)
	channel, err := app.New(app.Options{Port: port})
	require.NoError(t, err)
	q := &queue{handler: make(chan contrib.Handler, 1)}
	typ := "bindings." + rand.Text()
	binding.Drivers.Register(typ, func(*slog.Logger) binding.Driver { return q })
	var log lockedbuffer.Buffer
	b := binding.New(binding.Options{App: channel, Log: telemetry.NewLogger(&log, telemetry.LogOptions{}), Metrics: telemetry.NewMetrics("app")})
	require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "q", Type: typ, Version: "v1", Metadata: map[string]string{"direction": "input"}}))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { b.Receive(t.Context()) })
	result := make(chan error, 1)
	running.Go(func() {
		_, err := (<-q.handler)(t.Context(), &contrib.ReadResponse{})
		result <- err
	})
	eventually.True(t, func() bool { return strings.Contains(log.String(), "events wait for the app") }, "the log says why")

	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}}
	server.Start()
	defer server.Close()
	require.NoError(t, <-result)
}

// countedQueue counts its readers.
type countedQueue struct {
	queue
	readers atomic.Int32
	// appIsDown asks the context of the last reader.
	appIsDown atomic.Pointer[func() bool]
}

func (q *countedQueue) Read(ctx context.Context, _ contrib.Handler) error {
	q.appIsDown.Store(new(func() bool { return binding.AppIsDown(ctx) }))
	q.readers.Add(1)
	context.AfterFunc(ctx, func() { q.readers.Add(-1) })
	return nil
}

type durableQueue struct{ countedQueue }

func (*durableQueue) KeepsUnreadEvents() {}

func TestOnlyADurableBindingIsNotReadWhileTheAppIsDown(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	var away atomic.Bool
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port, PortIsTaken: away.Load})
	require.NoError(t, err)
	require.NoError(t, channel.WaitListening(t.Context()))
	b := binding.New(binding.Options{App: channel, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	durable, volatile := new(durableQueue), new(countedQueue)
	for name, q := range map[string]binding.Driver{"durable": durable, "volatile": volatile} {
		typ := "bindings." + rand.Text()
		binding.Drivers.Register(typ, func(*slog.Logger) binding.Driver { return q })
		require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: name, Type: typ, Version: "v1", Metadata: map[string]string{"direction": "input"}}))
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { b.Receive(t.Context()) })
	bothAreRead := func() bool { return durable.readers.Load() == 1 && volatile.readers.Load() == 1 }
	eventually.True(t, bothAreRead, "both are read")
	appIsDown := *volatile.appIsDown.Load()
	require.False(t, appIsDown())

	away.Store(true)
	channel.NoteProcess(t.Context())
	eventually.True(t, func() bool { return durable.readers.Load() == 0 }, "the durable one is left to other replicas")
	require.EqualValues(t, 1, volatile.readers.Load())
	require.True(t, appIsDown(), "so a driver stops hiding its event from other replicas")

	away.Store(false)
	eventually.True(t, bothAreRead, "both are read again")
}
