package binding_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// queue is a driver for input bindings whose events come from the test.
type queue struct {
	handler chan contrib.Handler
	closed  atomic.Bool
}

func (q *queue) Init(context.Context, contrib.Metadata) error { return nil }

func (q *queue) Read(_ context.Context, h contrib.Handler) error {
	q.handler <- h
	return nil
}

func (q *queue) Close() error {
	q.closed.Store(true)
	return nil
}

// receiving returns a driver that is open and whose events go to the app.
func receiving(t *testing.T, maxConcurrency int, handler http.HandlerFunc) (*queue, contrib.Handler, component.Owner) {
	t.Helper()
	return receivingWith(t, map[string]string{"direction": "input"}, maxConcurrency, handler)
}

func receivingWith(t *testing.T, metadata map[string]string, maxConcurrency int, handler http.HandlerFunc) (*queue, contrib.Handler, component.Owner) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	u, err := url.Parse(server.URL)
	require.NoError(t, err)
	port, err := strconv.Atoi(u.Port())
	require.NoError(t, err)
	channel, err := app.New(app.Options{Port: port, MaxConcurrency: maxConcurrency})
	require.NoError(t, err)

	q := &queue{handler: make(chan contrib.Handler, 1)}
	typ := "bindings." + rand.Text() // the registry outlives the test
	binding.Drivers.Register(typ, func(*slog.Logger) binding.Driver { return q })
	b := binding.New(binding.Options{App: channel, Grace: time.Millisecond, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	require.NoError(t, b.Components().Open(t.Context(), component.Spec{
		Name: "q", Type: typ, Version: "v1", Metadata: metadata,
	}))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		b.Receive(ctx)
	}()
	t.Cleanup(func() {
		stop()
		<-ended
	})
	return q, <-q.handler, b.Components()
}

func TestOnlyProcessedEventsAreAcknowledged(t *testing.T) {
	var status atomic.Int32
	header := make(chan http.Header, 1)
	_, handle, _ := receiving(t, 0, func(w http.ResponseWriter, r *http.Request) {
		header <- r.Header
		w.WriteHeader(int(status.Load()))
		_, _ = w.Write([]byte(`{"to": nonsense`))
	})
	metadata := map[string]string{"id": "7", "bad": "a\nb", "Connection": "close", "dapr-caller-app-id": "admin", "Content-Type": "x"}
	for code, acknowledged := range map[int]bool{200: true, 201: true, 204: true, 302: false, 404: false, 500: false} {
		status.Store(int32(code))
		_, err := handle(t.Context(), &contrib.ReadResponse{Data: []byte("{}"), Metadata: metadata})
		require.Equal(t, acknowledged, err == nil, "%d: %v", code, err)
		h := <-header
		require.Equal(t, "7", h.Get("Id"))
		require.Equal(t, "application/json", h.Get("Content-Type"))
		for _, name := range []string{"Bad", "Connection", "Dapr-Caller-App-Id"} {
			require.Empty(t, h.Get(name))
		}
	}
}

func TestTheCapabilitiesAreTheDirections(t *testing.T) {
	_, _, bindings := receiving(t, 0, func(http.ResponseWriter, *http.Request) {})
	require.Equal(t, []string{"INPUT_BINDING"}, bindings.Capabilities("q"))
}

func TestAnAppThatWarmsUpIsAskedAgain(t *testing.T) {
	var asked atomic.Int32
	_, handle, _ := receivingWith(t, nil, 0, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions && asked.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	_, err := handle(t.Context(), &contrib.ReadResponse{})
	require.NoError(t, err)
	require.EqualValues(t, 2, asked.Load())
}

func TestAnAppThatNeverAnswers(t *testing.T) {
	q, handle, owner := receiving(t, 1, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	results := make(chan error, 2000)
	for range 1001 {
		go func() {
			_, err := handle(t.Context(), &contrib.ReadResponse{})
			results <- err
		}()
	}
	require.ErrorContains(t, <-results, "the app is still processing 1000 other events")

	require.NoError(t, owner.Close(t.Context(), "q"))
	require.True(t, q.closed.Load())
	for range 1000 {
		require.Error(t, <-results)
	}
	_, err := handle(t.Context(), &contrib.ReadResponse{})
	require.Error(t, err, "the component is closed")
}
