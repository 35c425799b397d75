package daprd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// invokeBinding calls an output binding over HTTP and returns its data, or the message of
// the error. The metadata has the form "name=value".
func (s *sidecar) invokeBinding(name, operation, data string, meta ...string) (string, error) {
	s.T.Helper()
	pairs := map[string]string{}
	for _, m := range meta {
		k, v, _ := strings.Cut(m, "=")
		pairs[k] = v
	}
	body := map[string]any{"operation": operation, "metadata": pairs}
	if data != "" {
		body["data"] = json.RawMessage(data)
	}
	request, err := json.Marshal(body)
	require.NoError(s.T, err)
	a, err := httpClient{s: s}.call(http.MethodPost, "/v1.0/bindings/"+name, string(request))
	return a.Body, err
}

func TestOutputBindings(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Long", strings.Repeat("x", 5000))
		w.Header().Set("X-Name", "Zoë")
		w.Header().Set("X-Trace", r.Header.Get("Traceparent"))
		echo(w, r)
	}))
	defer server.Close()
	s := start(t, "a", rig.Given{Resources: component("web", "bindings.http", "url="+server.URL) +
		component("events", "bindings.http", "url="+server.URL, "direction=input, output") +
		component("in", "bindings.cron", "schedule=@yearly")})

	a := s.Call(http.MethodPut, "/v1.0/bindings/web", `{"operation":"post","data":{"n":12345678901234567890},"metadata":{"path":"/a b"}}`, "traceparent: 00-1-2-01")
	require.Equal(t, http.StatusOK, a.Status)
	require.Equal(t, `POST /a%20b {"n":12345678901234567890}`, a.Body, "numbers keep all digits")
	require.Equal(t, "200", a.Header.Get("metadata.statusCode"))
	require.Equal(t, "00-1-2-01", a.Header.Get("metadata.X-Trace"))
	require.Empty(t, a.Header.Get("metadata.X-Long"), "some clients refuse long headers")

	var header metadata.MD
	out, err := s.InvokeBinding(metadata.AppendToOutgoingContext(t.Context(), "traceparent", "00-3-4-01"),
		&runtimev1.InvokeBindingRequest{Name: "events", Operation: "create", Data: []byte("\x00 raw")}, grpc.Header(&header))
	require.NoError(t, err)
	require.Equal(t, []string{"200"}, header.Get("metadata.statuscode"))
	require.Empty(t, header.Get("metadata.x-long"))
	require.Empty(t, header.Get("metadata.x-name"), "gRPC allows only ASCII")
	require.Equal(t, "Zoë", out.GetMetadata()["X-Name"])
	require.Equal(t, "POST / \x00 raw", string(out.GetData()))
	require.Equal(t, "00-3-4-01", out.GetMetadata()["X-Trace"])

	// The status of the other server is visible, although the call has failed.
	a = s.Call(http.MethodPost, "/v1.0/bindings/web", `{"operation":"get","metadata":{"path":"/status/404"}}`)
	require.Equal(t, http.StatusInternalServerError, a.Status)
	require.Equal(t, "404", a.Header.Get("metadata.statusCode"))
	require.JSONEq(t, `{"errorCode":"ERR_INVOKE_OUTPUT_BINDING","message":"error invoking output binding web: received status code 404"}`, a.Body)
	_, err = s.InvokeBinding(t.Context(), &runtimev1.InvokeBindingRequest{Name: "web", Operation: "get", Metadata: map[string]string{"path": "/status/404"}}, grpc.Header(&header))
	require.Equal(t, codes.Internal, status.Code(err))
	require.Equal(t, []string{"404"}, header.Get("metadata.statuscode"))

	for _, tt := range []struct{ name, operation, want string }{
		{"nothing", "get", "couldn't find output binding nothing"},
		{"in", "get", "couldn't find output binding in"},
		{"web", "", "operation field is missing from request"},
		{"web", "fly", "binding web does not support operation fly. supported operations:create get head post put patch delete options trace"},
	} {
		_, err := s.invokeBinding(tt.name, tt.operation, "")
		var r *refusal
		require.ErrorAs(t, err, &r)
		want := "error invoking output binding " + tt.name + ": " + tt.want
		require.Equal(t, &refusal{status: 500, errCode: "ERR_INVOKE_OUTPUT_BINDING", message: want}, r)
		_, err = s.InvokeBinding(t.Context(), &runtimev1.InvokeBindingRequest{Name: tt.name, Operation: tt.operation})
		require.Equal(t, codes.Internal, status.Code(err))
		require.Equal(t, want, status.Convert(err).Message())
	}
	for _, body := range []string{"", "[]", `{"operation":1}`, `{"operation":"post","data":"` + strings.Repeat("x", 4<<20) + `"}`} {
		a := s.Call(http.MethodPost, "/v1.0/bindings/web", body)
		require.Equal(t, http.StatusBadRequest, a.Status)
		require.Contains(t, a.Body, "ERR_MALFORMED_REQUEST")
	}
	metrics, err := rig.Request(s.Client, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/metrics", s.MetricsPort), "")
	require.NoError(t, err)
	require.Contains(t, metrics.Body, `dapr_component_output_binding_count{app_id="a",component="web",namespace="",operation="get",success="false"} 2`)
	require.NotContains(t, metrics.Body, "fly", "callers must not create metrics")
}

func TestTheErrorOfAnOutputBindingHidesItsSecretURL(t *testing.T) {
	t.Parallel()
	url := "http://127.0.0.1:" + servers.FreePort(t) + "/hooks/s3cret"
	s := start(t, "a", rig.Given{Env: []string{"HOOK=" + url}, Resources: component("vault", "secretstores.local.env") +
		component("hook", "bindings.http") + "  metadata:\n  - name: url\n    secretKeyRef: {name: HOOK}\nauth:\n  secretStore: vault\n"})
	_, err := s.invokeBinding("hook", "post", "", "path=/x")
	require.ErrorContains(t, err, `Post "***/x": dial tcp`)
	require.NotContains(t, s.Log(), "s3cret")
}

func TestAnOutputBindingWhoseServerNeverAnswers(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	server := httptest.NewServer(g)
	defer server.Close()
	defer g.open()
	s := start(t, "a", rig.Given{Resources: component("web", "bindings.http", "url="+server.URL, "responseTimeout=6s") +
		component("patient", "bindings.http", "url="+server.URL)})
	patient := make(chan string)
	go func() {
		body, err := s.invokeBinding("patient", "get", "")
		patient <- fmt.Sprint(body, err)
	}()
	began := time.Now()
	_, err := s.invokeBinding("web", "get", "")
	require.ErrorContains(t, err, "deadline exceeded")
	require.Less(t, time.Since(began), rig.Deadline)
	g.open()
	require.Equal(t, "through the gate<nil>", <-patient)
}

func TestLocalStorageStaysInItsDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	require.NoError(t, os.WriteFile(secret, []byte("s3cret"), 0o600))
	s := start(t, "a", rig.Given{Resources: component("files", "bindings.localstorage", "rootPath="+filepath.Join(dir, "files"))})
	body, err := s.invokeBinding("files", "create", `"hello"`, "fileName=a/b.txt")
	require.NoError(t, err)
	require.JSONEq(t, `{"fileName":"a/b.txt"}`, body)
	body, err = s.invokeBinding("files", "get", "", "fileName=a/b.txt")
	require.NoError(t, err)
	require.Equal(t, "hello", body)

	require.NoError(t, os.Symlink(dir, filepath.Join(dir, "files", "link")))
	for _, name := range []string{"../secret", "a/../../secret", secret, "link/secret"} {
		body, err := s.invokeBinding("files", "get", "", "fileName="+name)
		require.ErrorContains(t, err, "file not found", "%s: %s", name, body)
		_, _ = s.invokeBinding("files", "create", `"overwritten"`, "fileName="+name)
		_, _ = s.invokeBinding("files", "delete", "", "fileName="+name)
	}
	data, err := os.ReadFile(secret)
	require.NoError(t, err)
	require.Equal(t, "s3cret", string(data))
}

func TestOutputBindingsOfDatabases(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		typ, resources string
	}{
		{"bindings.mysql", component("db", "bindings.mysql", "url="+servers.MySQL(t)+"mysql")},
		{"bindings.postgres", component("db", "bindings.postgres", "connectionString="+servers.Postgres(t))},
	} {
		t.Run(tt.typ, func(t *testing.T) {
			t.Parallel()
			s := start(t, "a", rig.Given{Resources: tt.resources})
			for _, sql := range []string{"CREATE TABLE orders (id INT, name VARCHAR(20))", "INSERT INTO orders VALUES (7, 'tea')"} {
				_, err := s.invokeBinding("db", "exec", "", "sql="+sql)
				require.NoError(t, err)
			}
			body, err := s.invokeBinding("db", "query", "", "sql=SELECT id, name FROM orders")
			require.NoError(t, err)
			require.Contains(t, body, "7")
			require.Contains(t, body, "tea")
			_, err = s.invokeBinding("db", "query", "", "sql=SELECT nothing")
			require.ErrorContains(t, err, "error invoking output binding db: error executing query")
		})
	}
	t.Run("bindings.redis", func(t *testing.T) {
		t.Parallel()
		s := start(t, "a", rig.Given{Resources: component("db", "bindings.redis", "redisHost="+servers.Redis(t))})
		_, err := s.invokeBinding("db", "create", `{"n":1}`, "key=k")
		require.NoError(t, err)
		body, err := s.invokeBinding("db", "get", "", "key=k")
		require.NoError(t, err)
		require.JSONEq(t, `{"n":1}`, body)
		a := s.Call(http.MethodPost, "/v1.0/bindings/db", `{"operation":"delete","metadata":{"key":"k"}}`)
		require.Equal(t, http.StatusNoContent, a.Status)
	})
}

// cron returns the YAML of a binding with an event in each second.
func cron(name string, metadata ...string) string {
	return component(name, "bindings.cron", append([]string{"schedule=@every 1s"}, metadata...)...)
}

// inbox is an HTTP app that counts the events by path. It does not know paths that begin
// with /unknown, and it processes no event while it is shut.
type inbox struct {
	mu     sync.Mutex
	events map[string]int
	header http.Header // of the last event
	gate   atomic.Pointer[gate]
}

func (i *inbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method == http.MethodPost:
		if g := i.gate.Load(); g != nil {
			g.ServeHTTP(w, r)
		}
		i.mu.Lock()
		defer i.mu.Unlock()
		if i.events == nil {
			i.events = make(map[string]int)
		}
		i.events[r.URL.Path]++
		i.header = r.Header
	case strings.HasPrefix(r.URL.Path, "/unknown"):
		w.WriteHeader(http.StatusNotFound)
	case r.URL.Path == "/post-only":
		w.WriteHeader(http.StatusMethodNotAllowed)
	}
}

func (i *inbox) count(path string) int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.events[path]
}

// waitFor waits for this number of further events.
func (i *inbox) waitFor(t *testing.T, path string, more int) {
	t.Helper()
	want := i.count(path) + more
	eventually.True(t, func() bool { return i.count(path) >= want }, "events arrive at %s", path)
}

func TestInputBindings(t *testing.T) {
	t.Parallel()
	var app inbox
	s := start(t, "a", rig.Given{
		Resources: cron("plain") + cron("routed", "route=/post-only") + cron("unknown") + cron("unknown-but-declared", "direction=input"),
		Args:      []string{"--app-port", httpApp(t, app.ServeHTTP)},
	})
	for _, path := range []string{"/plain", "/post-only", "/unknown-but-declared"} {
		app.waitFor(t, path, 2)
	}
	require.Zero(t, app.count("/unknown"))
	s.WaitLogOnce("the app gets no events of binding unknown: it responds to OPTIONS /unknown with 404")
	app.mu.Lock()
	header := app.header
	app.mu.Unlock()
	require.NotEmpty(t, header.Get("readTimeUTC"), "the metadata of the event")
	metrics, err := rig.Request(s.Client, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/metrics", s.MetricsPort), "")
	require.NoError(t, err)
	require.Contains(t, metrics.Body, `dapr_component_input_binding_count{app_id="a",component="plain",namespace="",operation="",success="true"}`)
}

// After a change of the component there must be one schedule: neither none nor two.
func TestAChangedInputBindingReplacesTheOldOne(t *testing.T) {
	t.Parallel()
	var app inbox
	s := start(t, "a", rig.Given{Resources: cron("timer", "route=/old"), Args: []string{"--app-port", httpApp(t, app.ServeHTTP)}})
	app.waitFor(t, "/old", 1)
	s.write("resources.yaml", cron("timer", "route=/new"))
	app.waitFor(t, "/new", 1)
	before := app.count("/old")
	app.waitFor(t, "/new", 3)
	require.Equal(t, before, app.count("/old"))

	s.write("resources.yaml", store("mem"))
	s.WaitLog("Component removed: timer")
	before = app.count("/new")
	s.write("resources.yaml", cron("other"))
	app.waitFor(t, "/other", 2)
	require.Equal(t, before, app.count("/new"))
}

func TestTheLastEventIsProcessedBeforeTheSidecarEnds(t *testing.T) {
	t.Parallel()
	var app inbox
	g := newGate(t)
	app.gate.Store(g)
	s := start(t, "a", rig.Given{Resources: cron("timer", "direction=input"), Args: []string{"--app-port", httpApp(t, app.ServeHTTP)}})
	eventually.True(t, func() bool { return g.inside.Load() > 0 }, "an event arrives")
	s.Signal(syscall.SIGTERM)
	s.WaitLog("Dapr is shutting down")
	running := g.inside.Load()
	require.True(t, s.Running())
	g.open()
	require.Zero(t, s.Wait())
	require.GreaterOrEqual(t, app.count("/timer"), int(running))
	require.Empty(t, s.Lines("event failed"))
}

func TestEventsPauseWhileTheAppIsUnhealthy(t *testing.T) {
	t.Parallel()
	var app inbox
	var sick atomic.Bool
	var refused atomic.Int32
	port := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" && sick.Load() {
			refused.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		app.ServeHTTP(w, r)
	})
	s := start(t, "a", rig.Given{Resources: cron("timer"), Args: []string{
		"--app-port", port, "--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-probe-timeout", "900", "--app-health-threshold", "1",
	}})
	app.waitFor(t, "/timer", 1)
	sick.Store(true)
	eventually.True(t, func() bool { return refused.Load() >= 2 }, "there is a second health check") // so the first has taken effect
	s.WaitLog("app is not healthy")
	before, checks := app.count("/timer"), refused.Load()
	eventually.True(t, func() bool { return refused.Load() >= checks+2 }, "there are health checks") // one in each second
	require.LessOrEqual(t, app.count("/timer"), before+1, "one event may have been on its way")
	sick.Store(false)
	app.waitFor(t, "/timer", 2)
}

// bindingApp is a gRPC app that handles the events of the binding "timer".
type bindingApp struct {
	runtimev1.UnimplementedAppCallbackServer
	response *runtimev1.BindingEventResponse
	events   atomic.Int32
}

func (a *bindingApp) ListInputBindings(context.Context, *emptypb.Empty) (*runtimev1.ListInputBindingsResponse, error) {
	return &runtimev1.ListInputBindingsResponse{Bindings: []string{"timer"}}, nil
}

func (a *bindingApp) OnBindingEvent(_ context.Context, in *runtimev1.BindingEventRequest) (*runtimev1.BindingEventResponse, error) {
	if in.GetName() != "timer" || in.GetMetadata()["readTimeUTC"] == "" {
		return nil, status.Error(codes.InvalidArgument, in.String())
	}
	a.events.Add(1)
	return a.response, nil
}

func TestAGRPCAppAnswersAnEventWithStateAndCalls(t *testing.T) {
	t.Parallel()
	var calls inbox
	server := httptest.NewServer(&calls)
	defer server.Close()
	for _, concurrency := range []runtimev1.BindingEventResponse_BindingEventConcurrency{0, 1} {
		t.Run(concurrency.String(), func(t *testing.T) {
			a := &bindingApp{response: &runtimev1.BindingEventResponse{
				StoreName: "mem", States: []*commonv1.StateItem{{Key: "k", Value: []byte("v")}},
				To: []string{"one", "missing", "two"}, Data: []byte("x"), Concurrency: concurrency,
			}}
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			app := grpc.NewServer()
			runtimev1.RegisterAppCallbackServer(app, a)
			go app.Serve(l)
			defer app.Stop()
			path := "/" + concurrency.String()
			s := start(t, "a", rig.Given{
				Resources: store("mem") + cron("timer") + cron("other") + component("one", "bindings.http", "url="+server.URL+path+"/1") + component("two", "bindings.http", "url="+server.URL+path+"/2"),
				Args:      []string{"--app-protocol", "grpc", "--app-port", portOf(l.Addr().String())},
			})
			calls.waitFor(t, path+"/1", 1)
			s.WaitLog("couldn't find output binding missing")
			require.Equal(t, "v", s.Call(http.MethodGet, "/v1.0/state/mem/k", "").Body)
			if concurrency == runtimev1.BindingEventResponse_SEQUENTIAL {
				require.Zero(t, calls.count(path+"/2"), "a failed call ends the sequence")
			}
			s.WaitLogOnce("the app gets no events of binding other: its response to ListInputBindings does not contain the name")
		})
	}
}

func TestMessagesOfBrokersArriveUntilTheAppHasProcessedThem(t *testing.T) {
	t.Parallel()
	for driver, metadata := range map[string]func(testing.TB) []string{
		"bindings.mqtt3": func(tb testing.TB) []string {
			tb.Helper()
			return []string{"url=mqtt://" + servers.MQTT(tb), "topic=orders", "consumerID=shop"}
		},
		"bindings.rabbitmq": func(tb testing.TB) []string {
			tb.Helper()
			return []string{"host=amqp://guest:guest@" + servers.RabbitMQ(tb), "queueName=orders"}
		},
		"bindings.kafka": func(tb testing.TB) []string {
			tb.Helper()
			address, _ := kafkatest.Broker(tb, "orders")
			return []string{
				"brokers=" + address, "authType=none", "topics=orders", "publishTopic=orders", "consumerGroup=shop",
				"backOffDuration=10ms",
			}
		},
	} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			events := make(chan string, 10_000)
			var failed atomic.Bool
			s := start(t, "a", rig.Given{
				Resources: component("orders", driver, metadata(t)...),
				Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
					if r.Method != http.MethodPost {
						return
					}
					body, _ := io.ReadAll(r.Body)
					events <- string(body)
					if !failed.Swap(true) {
						w.WriteHeader(http.StatusInternalServerError)
					}
				})},
			})
			published := 0
			eventually.True(t, func() bool { // MQTT has none from before the subscription
				published++
				_, err := s.invokeBinding("orders", "create", strconv.Itoa(published))
				require.NoError(t, err)
				return len(events) > 0
			}, "an event arrives")
			first := <-events
			eventually.True(t, func() bool {
				select {
				case event := <-events:
					return event == first
				default:
					return false
				}
			}, "the failed event arrives again")
		})
	}
}
