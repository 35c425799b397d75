package configuration_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/configuration"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	configuration.Drivers.Register("configuration.fake", func(*slog.Logger) configuration.Driver { return new(fake) })
}

// fake keeps items in memory. Its type is the same for all tests, so they find it by the server,
// which is a metadata value.
type fake struct{ *server }

// server is what several fakes connect to.
type server struct {
	mu       sync.Mutex
	items    configuration.Items
	watchers map[chan error]watcher
	down     error
	closed   int
}

type watcher struct {
	keys    []string
	changed func(configuration.Items)
}

var servers sync.Map

func newServer(t *testing.T) (*server, component.Spec) {
	t.Helper()
	s := &server{items: make(configuration.Items), watchers: make(map[chan error]watcher)}
	servers.Store(t.Name(), s)
	return s, component.Spec{Name: "settings", Type: "configuration.fake", Version: "v1", Metadata: map[string]string{"server": t.Name()}}
}

func (f *fake) Init(_ context.Context, m contrib.Metadata) error {
	s, _ := servers.Load(m.Properties["server"])
	f.server = s.(*server)
	return nil
}

func (f *fake) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed++
	return nil
}

func (f *fake) Get(_ context.Context, req *contrib.GetRequest) (*contrib.GetResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	found := make(configuration.Items)
	for key, item := range f.items {
		if len(req.Keys) == 0 || slices.Contains(req.Keys, key) {
			found[key] = item
		}
	}
	return &contrib.GetResponse{Items: found}, f.down
}

func (f *fake) Watch(ctx context.Context, req *contrib.SubscribeRequest, watching func(), changed func(configuration.Items)) error {
	f.mu.Lock()
	if f.down != nil {
		defer f.mu.Unlock()
		return f.down
	}
	lost := make(chan error, 1)
	f.watchers[lost] = watcher{req.Keys, changed}
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.watchers, lost)
	}()
	watching()
	select {
	case err := <-lost:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *server) set(key, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.items[key] = &contrib.Item{Value: value, Version: "1"}
	for _, w := range s.watchers {
		if len(w.keys) == 0 || slices.Contains(w.keys, key) {
			w.changed(configuration.Items{key: s.items[key]})
		}
	}
}

// fail makes the server lose all connections and refuse new ones, unless err is nil.
func (s *server) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = err
	for lost := range s.watchers {
		select {
		case lost <- errors.New("connection reset"):
		default:
		}
	}
}

func (s *server) watching() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.watchers)
}

// open returns a block with the component, if there is one, and a client of its gRPC API.
func open(t *testing.T, o configuration.Options, specs ...component.Spec) (*configuration.Block, runtimev1.DaprClient) {
	t.Helper()
	o.Log, o.Metrics = telemetry.Discard(), telemetry.NewMetrics("app")
	b := configuration.New(o)
	for _, spec := range specs {
		require.NoError(t, b.Components().Open(t.Context(), spec))
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	api := grpc.NewServer()
	runtimev1.RegisterDaprServer(api, b.Methods().Server)
	go func() { _ = api.Serve(listener) }()
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, conn.Close())
		b.EndStreams()
		api.GracefulStop()
		require.NoError(t, b.Close(context.WithoutCancel(t.Context())))
	})
	return b, runtimev1.NewDaprClient(conn)
}

type stream = grpc.ServerStreamingClient[runtimev1.SubscribeConfigurationResponse]

// subscribe returns a stream that has started, and its ID.
func subscribe(t *testing.T, c runtimev1.DaprClient, keys ...string) (stream, string) {
	t.Helper()
	s, err := c.SubscribeConfiguration(t.Context(), &runtimev1.SubscribeConfigurationRequest{StoreName: "settings", Keys: keys})
	require.NoError(t, err)
	first, err := s.Recv()
	require.NoError(t, err)
	require.Empty(t, first.GetItems(), "the first message has only the ID")
	return s, first.GetId()
}

// next returns the next change as "key=value".
func next(t *testing.T, s stream) string {
	t.Helper()
	in, err := s.Recv()
	require.NoError(t, err)
	require.Len(t, in.GetItems(), 1)
	for key, item := range in.GetItems() {
		return key + "=" + item.GetValue()
	}
	return ""
}

func TestSubscription(t *testing.T) {
	t.Parallel()
	server, spec := newServer(t)
	_, client := open(t, configuration.Options{}, spec)
	some, id := subscribe(t, client, "a", "b")
	all, _ := subscribe(t, client)
	server.set("c", "1")
	server.set("b", "2")
	require.Equal(t, "b=2", next(t, some))
	require.Equal(t, "c=1", next(t, all))
	require.Equal(t, "b=2", next(t, all))

	for _, want := range []bool{true, false} {
		resp, err := client.UnsubscribeConfiguration(t.Context(), &runtimev1.UnsubscribeConfigurationRequest{StoreName: "settings", Id: id})
		require.NoError(t, err)
		require.Equal(t, want, resp.GetOk(), resp.GetMessage())
		_, err = some.Recv()
		require.ErrorIs(t, err, io.EOF)
	}
	require.Equal(t, 1, server.watching())
}

// A subscription outlives what happens to the connection and to the component, and the client
// notices changes of that time.
func TestSubscriptionGoesOn(t *testing.T) {
	t.Parallel()
	server, spec := newServer(t)
	b, client := open(t, configuration.Options{}, spec)
	s, _ := subscribe(t, client, "a", "gone")
	server.set("gone", "1")
	require.Equal(t, "gone=1", next(t, s))

	server.fail(errors.New("down"))
	require.Eventually(t, func() bool { return server.watching() == 0 }, time.Minute, time.Millisecond)
	server.set("a", "new")
	server.mu.Lock()
	delete(server.items, "gone")
	server.mu.Unlock()
	server.fail(nil)
	got := []string{next(t, s), next(t, s)}
	slices.Sort(got)
	require.Equal(t, []string{"a=new", "gone="}, got)

	require.NoError(t, b.Components().Open(t.Context(), spec))
	require.Equal(t, 1, server.closed, "the old component is closed")
	got = []string{next(t, s), next(t, s)}
	require.Contains(t, got, "a=new")
	server.set("a", "newer")
	require.Equal(t, "a=newer", next(t, s))

	require.NoError(t, b.Components().Close(t.Context(), "settings"))
	_, err := s.Recv()
	require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
	require.ErrorContains(t, err, "configuration stores not configured")
}

func TestSubscriptionsEndWithTheSidecar(t *testing.T) {
	t.Parallel()
	_, spec := newServer(t)
	b, client := open(t, configuration.Options{}, spec)
	s, _ := subscribe(t, client)
	b.EndStreams()
	_, err := s.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err), err)
	s, err = client.SubscribeConfiguration(t.Context(), &runtimev1.SubscribeConfigurationRequest{StoreName: "settings"})
	require.NoError(t, err)
	_, err = s.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err), err)
}

func TestSubscriptionsAreLimited(t *testing.T) {
	t.Parallel()
	_, spec := newServer(t)
	_, client := open(t, configuration.Options{}, spec)
	for range 200 {
		subscribe(t, client)
	}
	s, err := client.SubscribeConfiguration(t.Context(), &runtimev1.SubscribeConfigurationRequest{StoreName: "settings"})
	require.NoError(t, err)
	_, err = s.Recv()
	require.Equal(t, codes.ResourceExhausted, status.Code(err), err)
}

// A client that does not read gets the newest version of an item, and does not stop the others.
func TestSlowClient(t *testing.T) {
	t.Parallel()
	server, spec := newServer(t)
	b, _ := open(t, configuration.Options{}, spec)
	started, read, got := make(chan struct{}), make(chan struct{}), make(chan string, 10)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- b.Subscribe(ctx, configuration.Request{Store: "settings"}, func(_ context.Context, _ string, items configuration.Items) error {
			if items == nil {
				close(started)
				<-read
			}
			for key, item := range items {
				got <- key + "=" + item.Value
			}
			return nil
		})
	}()
	<-started
	for i := range 1000 {
		server.set("a", strconv.Itoa(i))
		server.set("b", strconv.Itoa(i))
	}
	close(read)
	require.Equal(t, "a=999", <-got)
	require.Equal(t, "b=999", <-got)
	stop()
	require.ErrorIs(t, <-ended, context.Canceled)
	require.Empty(t, got)
}

func httpGet(t *testing.T, url string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(body)
}

func TestHTTPSubscription(t *testing.T) {
	t.Parallel()
	calls := make(chan string, 10)
	var lost atomic.Bool
	callback := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !lost.Swap(true) {
			panic(http.ErrAbortHandler) // closes the connection, so the change comes again
		}
		calls <- r.Method + " " + r.URL.EscapedPath() + " " + string(body)
	}))
	t.Cleanup(callback.Close)
	u, err := url.Parse(callback.URL)
	require.NoError(t, err)
	port, err := strconv.Atoi(u.Port())
	require.NoError(t, err)
	channel, err := app.New(app.Options{Port: port})
	require.NoError(t, err)

	server, spec := newServer(t)
	b, _ := open(t, configuration.Options{App: channel}, spec)
	api := httptest.NewServer(httpapi.New(httpapi.Options{Routes: b.Routes()}))
	t.Cleanup(api.Close)

	var ids []string
	for _, query := range []string{"?key=a&key=b+c", "?key=b%20c&key=a"} { // the app has started again
		code, body := httpGet(t, api.URL+"/v1.0/configuration/settings/subscribe"+query)
		require.Equal(t, http.StatusOK, code, body)
		var response struct{ ID string }
		require.NoError(t, json.Unmarshal([]byte(body), &response))
		ids = append(ids, response.ID)
	}
	require.Eventually(t, func() bool { return server.watching() == 1 }, time.Minute, time.Millisecond)
	for _, value := range []string{"1", "2"} {
		server.set("b c", value)
		require.Equal(t, `POST /configuration/settings/b%20c {"id":"`+ids[1]+`","items":{"b c":{"value":"`+value+`","version":"1"}}}`, <-calls)
	}

	unsubscribe := api.URL + "/v1.0-alpha1/configuration/settings/" + ids[1] + "/unsubscribe"
	code, body := httpGet(t, unsubscribe)
	require.Equal(t, http.StatusOK, code)
	require.JSONEq(t, `{"ok":true}`, body)
	code, body = httpGet(t, unsubscribe)
	require.Equal(t, http.StatusInternalServerError, code)
	require.JSONEq(t, `{"message":"subscription with id `+ids[1]+` does not exist"}`, body)
	require.Eventually(t, func() bool { return server.watching() == 0 }, time.Minute, time.Millisecond)
}

func TestAppGetsTheNewestValueAfterAFailure(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	down.Store(true)
	var failures atomic.Int32
	accepted := make(chan string, 10)
	callback := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var event contrib.UpdateEvent
		_ = json.NewDecoder(r.Body).Decode(&event)
		for key, item := range event.Items {
			if key == "hopeless" || key == "limit" && down.Load() {
				failures.Add(1)
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
			accepted <- key + "=" + item.Value
		}
	}))
	t.Cleanup(callback.Close)
	channel, err := app.New(app.Options{Port: callback.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	server, spec := newServer(t)
	b, _ := open(t, configuration.Options{App: channel}, spec)
	_, err = b.SubscribeApp(t.Context(), configuration.Request{Store: "settings", Keys: []string{"hopeless", "limit", "colour"}})
	require.NoError(t, err)
	received := func() string {
		require.Eventually(t, func() bool { return len(accepted) > 0 }, time.Minute, time.Millisecond)
		return <-accepted
	}

	server.set("hopeless", "1")
	server.set("limit", "1")
	require.Eventually(t, func() bool { return failures.Load() >= 2 }, time.Minute, time.Millisecond)
	server.set("limit", "2")
	server.set("colour", "red")
	require.Equal(t, "colour=red", received(), "other keys pass")
	down.Store(false)
	require.Equal(t, "limit=2", received())
}

// The messages are those of Dapr.
func TestErrors(t *testing.T) {
	t.Parallel()
	server, spec := newServer(t)
	b, client := open(t, configuration.Options{}, spec)
	_, bare := open(t, configuration.Options{})
	server.fail(errors.New("down"))
	get := func(c runtimev1.DaprClient, store string, keys ...string) error {
		_, err := c.GetConfigurationAlpha1(t.Context(), &runtimev1.GetConfigurationRequest{StoreName: store, Keys: keys})
		return err
	}
	watch := func(store string, keys ...string) error {
		s, err := client.SubscribeConfigurationAlpha1(t.Context(), &runtimev1.SubscribeConfigurationRequest{StoreName: store, Keys: keys})
		require.NoError(t, err)
		_, err = s.Recv()
		return err
	}
	for message, err := range map[string]error{
		"configuration stores not configured":                             get(bare, "settings"),
		"configuration store other not found":                             get(client, "other"),
		"failed to get [a b] from Configuration store settings: down":     get(client, "settings", "a", "b"),
		"failed to subscribe [a] from Configuration store settings: down": watch("settings", "a"),
	} {
		require.Equal(t, message, status.Convert(err).Message())
	}
	api := httptest.NewServer(httpapi.New(httpapi.Options{Routes: b.Routes()}))
	t.Cleanup(api.Close)
	code, body := httpGet(t, api.URL+"/v1.0/configuration/settings/subscribe")
	require.Equal(t, http.StatusInternalServerError, code)
	require.Contains(t, body, "ERR_APP_CHANNEL_NIL")
}
