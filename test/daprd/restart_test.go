package daprd

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// appVersion is one version of an app's code, for HTTP and gRPC.
type appVersion struct {
	runtimev1.UnimplementedAppCallbackServer
	// routes has the route of each topic.
	routes  map[string]string
	binding string
	// refusal, unless 0, is the status of each response.
	refusal atomic.Int32
	// handled has the routes and bindings that have got an event, and strays counts the events for other routes.
	handled sync.Map
	strays  atomic.Int32
}

func (v *appVersion) got(routes ...string) func() bool {
	return func() bool {
		return !slices.ContainsFunc(routes, func(route string) bool {
			_, handled := v.handled.Load(route)
			return !handled
		})
	}
}

func (v *appVersion) knows(route string) bool {
	return route == "/"+v.binding || slices.Contains(slices.Collect(maps.Values(v.routes)), route)
}

func (v *appVersion) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case v.refusal.Load() != 0:
		w.Header().Set("Location", "https://127.0.0.1:1"+r.URL.Path)
		w.WriteHeader(int(v.refusal.Load()))
	case r.URL.Path == "/dapr/subscribe":
		var list []map[string]string
		for topic, route := range v.routes {
			list = append(list, map[string]string{"pubsubname": "bus", "topic": topic, "route": route})
		}
		_ = json.NewEncoder(w).Encode(list)
	case !v.knows(r.URL.Path):
		http.NotFound(w, r)
	case r.Method == http.MethodPost:
		v.handled.Store(r.URL.Path, true)
	}
}

func (v *appVersion) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	if v.refusal.Load() != 0 {
		return nil, status.Error(codes.Unauthenticated, "who are you?")
	}
	list := new(runtimev1.ListTopicSubscriptionsResponse)
	for topic, route := range v.routes {
		list.Subscriptions = append(list.Subscriptions, &runtimev1.TopicSubscription{PubsubName: "bus", Topic: topic, Routes: &runtimev1.TopicRoutes{Default: route}})
	}
	return list, nil
}

// OnTopicEvent acknowledges an event for an unknown route, as the SDK for JavaScript does.
func (v *appVersion) OnTopicEvent(_ context.Context, e *runtimev1.TopicEventRequest) (*runtimev1.TopicEventResponse, error) {
	if v.knows(e.GetPath()) {
		v.handled.Store(e.GetPath(), true)
	} else {
		v.strays.Add(1)
	}
	return new(runtimev1.TopicEventResponse), nil
}

func (v *appVersion) ListInputBindings(context.Context, *emptypb.Empty) (*runtimev1.ListInputBindingsResponse, error) {
	if v.refusal.Load() != 0 {
		return nil, status.Error(codes.PermissionDenied, "not you")
	}
	return &runtimev1.ListInputBindingsResponse{Bindings: []string{v.binding}}, nil
}

func (v *appVersion) OnBindingEvent(_ context.Context, e *runtimev1.BindingEventRequest) (*runtimev1.BindingEventResponse, error) {
	v.handled.Store("/"+e.GetName(), true)
	return new(runtimev1.BindingEventResponse), nil
}

// serve runs the version on the port, until stop. Running calls finish first, because cron does not repeat an interrupted one.
func (v *appVersion) serve(t *testing.T, protocol, port string) (stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:"+port)
	require.NoError(t, err)
	if protocol == "grpc" {
		s := grpc.NewServer()
		runtimev1.RegisterAppCallbackServer(s, v)
		go s.Serve(l)
		t.Cleanup(s.Stop)
		return s.GracefulStop
	}
	s := &http.Server{Handler: v, ReadHeaderTimeout: time.Minute}
	go s.Serve(l)
	stop = func() { _ = s.Shutdown(context.WithoutCancel(t.Context())) }
	t.Cleanup(stop)
	return stop
}

// twoVersions returns an app before and after a change: a route is renamed, a topic is added, and a binding is replaced.
func twoVersions() (before, after *appVersion) {
	return &appVersion{routes: map[string]string{"orders": "/order"}, binding: "hourly"},
		&appVersion{routes: map[string]string{"orders": "/new-order", "returns": "/return"}, binding: "nightly"}
}

// startShop starts a sidecar for twoVersions, and waits until the first version has got events.
func startShop(t *testing.T, first *appVersion, protocol, port, restartCheck string) *sidecar {
	t.Helper()
	s := start(t, "shop", rig.Given{
		Resources: strings.Join([]string{component("bus", "pubsub.in-memory"), cron("hourly"), cron("nightly")}, "---\n"),
		Args:      []string{"--app-protocol", protocol, "--app-port", port}, Env: []string{"DAPR_APP_RESTART_CHECK=" + restartCheck},
	})
	s.WaitFor("/v1.0/healthz")
	s.publishTo("orders")
	s.Await("the first version gets events", first.got("/order", "/hourly"))
	return s
}

func (s *sidecar) publishTo(topic string) {
	s.T.Helper()
	s.Call(http.MethodPost, "/v1.0/publish/bus/"+topic, "{}").Is(s.T, http.StatusNoContent, "")
}

// awaitSecondVersion checks that the sidecar has followed all changes of twoVersions. The test has published one order.
func (s *sidecar) awaitSecondVersion(second *appVersion) {
	s.T.Helper()
	s.WaitLog("subscribed to the following topics: [[orders returns]]")
	s.WaitLog("the app gets no events of binding hourly")
	s.publishTo("returns")
	s.Await("the second version gets events", second.got("/new-order", "/return", "/nightly"))
	require.Zero(s.T, second.strays.Load())
	require.Empty(s.T, s.Lines("event dropped"))
}

func TestARestartedAppIsAskedAgain(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"http", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			first, second := twoVersions()
			port := servers.FreePort(t)
			stop := first.serve(t, protocol, port)
			s := startShop(t, first, protocol, port, "calls")
			stop()
			s.publishTo("orders")
			s.WaitLog("event is sent again")
			second.serve(t, protocol, port)
			s.awaitSecondVersion(second)
		})
	}
}

// swappedApp serves an app whose port never closes, as behind a proxy.
func swappedApp(t *testing.T, first *appVersion) (port string, current *atomic.Pointer[appVersion]) {
	t.Helper()
	current = new(atomic.Pointer[appVersion])
	current.Store(first)
	return httpApp(t, func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) }), current
}

func TestAnAppThatTheCommandLineRestartsIsAskedAgain(t *testing.T) {
	t.Parallel()
	first, second := twoVersions()
	port, current := swappedApp(t, first)
	s := startShop(t, first, "http", port, "calls")
	current.Store(second)
	s.Call(http.MethodDelete, instances.PausePath, "", s.pauseKey()).Is(t, http.StatusNoContent, "")
	s.WaitLog("[[orders returns]]")
	s.publishTo("orders")
	s.awaitSecondVersion(second)
}

func TestARenamedRouteLosesNoEventAfterAnUnnoticedRestart(t *testing.T) {
	t.Parallel()
	first, second := twoVersions()
	port, current := swappedApp(t, first)
	s := startShop(t, first, "http", port, "calls")
	current.Store(second)
	s.publishTo("orders")
	s.Await("the event arrives at the new route", second.got("/new-order"))
	require.Empty(t, s.Lines("event dropped"))
}

func TestARefusedRequestForTheAppsHandlersIsReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		protocol string
		status   int32
		requests []string
		want     string
	}{
		{"http", http.StatusTemporaryRedirect, []string{"GET /dapr/subscribe", "OPTIONS /hourly"}, "with 307, so the sidecar cannot learn its subscriptions: the sidecar follows no redirect"},
		{"http", http.StatusUnauthorized, []string{"GET /dapr/subscribe", "OPTIONS /hourly"}, "with 401, so the sidecar cannot learn its subscriptions: exempt this route"},
		{"grpc", http.StatusUnauthorized, []string{"ListTopicSubscriptions", "ListInputBindings"}, "with Unauthenticated, so the sidecar cannot learn its subscriptions"},
	} {
		t.Run(fmt.Sprint(c.protocol, c.status), func(t *testing.T) {
			t.Parallel()
			version, _ := twoVersions()
			version.refusal.Store(c.status)
			port := servers.FreePort(t)
			version.serve(t, c.protocol, port)
			s := start(t, "shop", rig.Given{
				Resources: component("bus", "pubsub.in-memory") + "---\n" + cron("hourly"), Args: []string{"--app-protocol", c.protocol, "--app-port", port},
			})
			symptoms := func() string { return s.Call(http.MethodGet, "/v1.0-alpha1/symptoms", "").Body }
			for _, request := range c.requests {
				s.WaitLog("the app responds to " + request + " with")
				s.Await("the symptom of "+request, func() bool { return strings.Contains(symptoms(), `"kind":"discovery","name":"`+request) })
			}
			require.Len(t, s.Lines(c.want), 1)
			require.Contains(t, s.Lines(c.want)[0], "level=warn")

			version.refusal.Store(0)
			s.Call(http.MethodDelete, instances.PausePath, "", s.pauseKey()).Is(t, http.StatusNoContent, "")
			s.Await("the symptoms end with the refusal", func() bool { return !strings.Contains(symptoms(), "discovery") })
			s.Await("the binding's events arrive", version.got("/hourly"))
		})
	}
}

func TestAWrongRestartCheckIsRefused(t *testing.T) {
	t.Parallel()
	code, text := finished(t, "", []string{"--app-id", "shop"}, []string{"DAPR_APP_RESTART_CHECK=always"})
	require.NotZero(t, code)
	require.Contains(t, text, `DAPR_APP_RESTART_CHECK: "always" is not one of calls, port and periodic`)
}
