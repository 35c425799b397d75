package pluggable_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func newState() *state.Block {
	return state.New(state.Options{AppID: "app", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
}

func TestStateStore(t *testing.T) {
	b := newState()
	open(t, b.Components(), start(t).spec("state"))
	require.Equal(t, []string{"ETAG", "TRANSACTIONAL", "TTL", "QUERY_API", "ACTOR"}, b.Components().Capabilities("mine"))

	t.Run("query", func(t *testing.T) {
		response, err := b.Query(t.Context(), "mine", []byte(`{"filter": {"EQ": {"state": "CA"}}, "page": {"limit": 1, "token": "next"}}`), map[string]string{"a": "b"})
		require.NoError(t, err)
		require.Equal(t, state.Answer{
			Items: []state.Item{{Key: "EQ", Data: []byte(`{"state":"CA"}`), ETag: "1"}}, Token: "next", Metadata: map[string]string{"a": "b"},
		}, response)
	})
	t.Run("largest transaction", func(t *testing.T) {
		err := b.Transact(t.Context(), "mine", make([]state.Operation, 201), nil)
		require.EqualError(t, err, "the transaction contains 201 operations, which is more than what the state store supports: 200")
	})
	t.Run("large values", func(t *testing.T) {
		save := func(key string, size int) {
			require.NoError(t, b.Save(t.Context(), "mine", []state.SaveRequest{{Key: key, Value: bytes.Repeat([]byte("x"), size)}}))
		}
		save("a", 3<<20)
		save("b", 3<<20)
		save("large", 5<<20)
		all, err := b.BulkGet(t.Context(), "mine", []string{"a", "b"}, 0, nil)
		require.NoError(t, err)
		require.Len(t, all[1].Data, 3<<20)
		_, err = b.Get(t.Context(), "mine", state.GetRequest{Key: "large"})
		require.ErrorContains(t, err, "received message larger than max")
		_, err = b.Get(t.Context(), "mine", state.GetRequest{Key: "a"})
		require.NoError(t, err, "the connection still works")
	})
}

func TestQueryOfAStoreThatDoesNotListTheFeature(t *testing.T) {
	b := newState()
	open(t, b.Components(), start(t).spec("state", "feature=ETAG"))
	require.Equal(t, []string{"ETAG"}, b.Components().Capabilities("mine"))
	response, err := b.Query(t.Context(), "mine", []byte(`{"filter": {"EQ": {"state": "CA"}}}`), nil)
	require.NoError(t, err)
	require.Len(t, response.Items, 1)
}

func TestSecretStore(t *testing.T) {
	b := secret.New(secret.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	open(t, b.Components(), startWith(t, true).spec("secretstores", "password=1234"))
	one, err := b.Get(t.Context(), "mine", "password", nil)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"password": "1234"}, one)
	all, err := b.BulkGet(t.Context(), "mine", nil)
	require.NoError(t, err)
	require.Equal(t, map[string]map[string]string{"password": {"password": "1234"}}, all)
	_, err = b.Get(t.Context(), "mine", "pin", nil)
	require.ErrorContains(t, err, ": there is no secret pin")
}

func newBindings(t *testing.T, h http.HandlerFunc) *binding.Block {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	address, err := url.Parse(server.URL)
	require.NoError(t, err)
	port, err := strconv.Atoi(address.Port())
	require.NoError(t, err)
	channel, err := app.New(app.Options{Port: port})
	require.NoError(t, err)
	return binding.New(binding.Options{App: channel, DiscoveryTimeout: time.Minute, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
}

func TestBindings(t *testing.T) {
	events := make(chan string, 10)
	failures := 1
	b := newBindings(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			return
		}
		body, _ := io.ReadAll(r.Body)
		events <- r.URL.Path + " " + string(body) + " " + r.Header.Get("K")
		if failures > 0 {
			failures--
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	p := start(t)
	open(t, b.Components(), p.spec("bindings"))
	receive(t, b)

	got, err := b.Invoke(t.Context(), "mine", contrib.InvokeRequest{Operation: "echo", Data: []byte("hello"), Metadata: map[string]string{"a": "b"}})
	require.NoError(t, err)
	require.Equal(t, "hello", string(got.Data))
	require.Equal(t, map[string]string{"a": "b"}, got.Metadata)
	require.Equal(t, "text/plain", *got.ContentType)
	_, err = b.Invoke(t.Context(), "mine", contrib.InvokeRequest{Operation: "delete"})
	require.ErrorContains(t, err, "create echo wait")

	_, err = b.Invoke(t.Context(), "mine", contrib.InvokeRequest{Operation: "create", Data: []byte("event"), Metadata: map[string]string{"k": "v"}})
	require.NoError(t, err)
	for range 2 { // the first one fails
		require.Equal(t, "/mine event v", next(t, events))
	}
}

// receive passes events to the app until the end of the test.
func receive(t *testing.T, b *binding.Block) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		b.Receive(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
}

func next[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(time.Minute):
		t.Fatal("nothing arrives")
	}
	return value
}

// A program that ends gracefully waits for its streams. The running event is acknowledged before.
func TestProgramEndsGracefully(t *testing.T) {
	events, response := make(chan string, 10), make(chan struct{})
	b := newBindings(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			body, _ := io.ReadAll(r.Body)
			events <- string(body)
			<-response
		}
	})
	p := start(t)
	open(t, b.Components(), p.spec("bindings"))
	receive(t, b)
	create := func(data string) {
		_, err := b.Invoke(t.Context(), "mine", contrib.InvokeRequest{Operation: "create", Data: []byte(data)})
		require.NoError(t, err)
	}
	create("first")
	require.Equal(t, "first", next(t, events))
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		p.server.GracefulStop()
	}()
	require.Eventually(t, func() bool {
		_, err := b.Invoke(t.Context(), "mine", contrib.InvokeRequest{Operation: "echo"})
		return err != nil
	}, time.Minute, time.Millisecond)
	close(response)
	next(t, stopped)
	p.run(t)
	require.Eventually(t, func() bool {
		_, err := b.Invoke(t.Context(), "mine", contrib.InvokeRequest{Operation: "echo"})
		return err == nil
	}, time.Minute, time.Millisecond)
	create("second")
	require.Equal(t, "second", next(t, events), "the first event does not arrive again")
}

func TestBindingDirections(t *testing.T) {
	b, p := newBindings(t, nil), start(t)
	open(t, b.Components(), p.spec("bindings", "direction=input"))
	_, err := b.Invoke(t.Context(), "mine", contrib.InvokeRequest{Operation: "echo"})
	require.Error(t, err)
	require.ErrorContains(t, b.Components().Open(t.Context(), p.spec("bindings", "direction=up")), `"up" is not known`)
}

// The component sees when the caller leaves, and the deadline.
func TestCancelledCall(t *testing.T) {
	b := newBindings(t, nil)
	open(t, b.Components(), start(t).spec("bindings"))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := b.Invoke(ctx, "mine", contrib.InvokeRequest{Operation: "wait"})
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestOpenFails(t *testing.T) {
	p, b := start(t), newState()
	require.ErrorContains(t, b.Components().Open(t.Context(), p.spec("state", "fail=no disk")), "open state store mine (state.memory/v1): no disk")

	// try waits for a socket that never comes.
	try := func(s component.Spec) (err error) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			err = newState().Components().Open(ctx, s)
		})
		return err
	}
	absent := p.spec("state")
	absent.Type = "state.other"
	require.EqualError(t, try(absent), "open state store mine (state.other/v1): no driver for type state.other, and no socket other.sock in the directory "+p.dir+": start the program of the pluggable component")

	misspelled := p.spec("state")
	misspelled.Type = "state.redsi"
	require.EqualError(t, try(misspelled), "component mine: no driver for type state.redsi; did you mean state.redis?")
	misspelled.Sockets.Chosen = true
	require.ErrorContains(t, try(misspelled), "no socket redsi.sock")
	misspelled.Type, misspelled.Version = "state.redis", "v9"
	require.EqualError(t, try(misspelled), "component mine: type state.redis has no version v9; use v1")
}
