// Package clock tests the clock of a test run and the wait for quiet, with real sidecars and the local service.
package clock

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const (
	patience = 2 * time.Minute
	day      = 24 * time.Hour
)

// world is the local service in test mode, and what its apps have got.
type world struct {
	*testclock.Clock
	api       *testapi.World
	machine   *rig.Machine
	resources string

	mu       sync.Mutex
	got      []string
	handlers map[string]handler
}

// handler returns the status for the body of a request.
type handler func(body string) int

func newWorld(t *testing.T) *world {
	t.Helper()
	api, err := testapi.Create(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(api.Close)
	m := rig.NewMachineWith(t, []string{api.Env()})
	service, err := localservice.Read(m.Folder)
	require.NoError(t, err)
	_, err = service.Use(t.Context()) // without a user, it closes the embedded Redis
	require.NoError(t, err)
	port, redis := servers.FreePort(t), localservice.Server{}
	require.NoError(t, service.Call(t.Context(), http.MethodPut, "/redis/"+port, &redis))
	require.True(t, redis.Started)
	onEmbeddedRedis := func(name, driver string, settings ...string) string {
		return component(name, driver, append(settings, "redisHost=127.0.0.1:"+port, "readTimeout=1m", "writeTimeout=1m")...)
	}
	return &world{
		Clock: testclock.New(api), api: api, machine: m, handlers: make(map[string]handler),
		resources: onEmbeddedRedis("store", "state.redis", "actorStateStore=true") +
			onEmbeddedRedis("outbox", "state.redis", "redisDB=1", "outboxPublishPubsub=events", "outboxPublishTopic=saved") +
			onEmbeddedRedis("locks", "lock.redis", "redisDB=2") +
			component("events", "pubsub.jetstream", "natsURL=nats://"+service.Broker, "seedKey="+service.BrokerKey, "jwt=none", "streamName=topics", "ackWait=2m"),
	}
}

// component returns a component with settings of the form NAME=VALUE.
func component(name, driver string, settings ...string) string {
	for i, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		settings[i] = fmt.Sprintf("{name: %s, value: %q}", name, value)
	}
	return fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec: {type: %s, version: v1, metadata: [%s]}\n---\n",
		name, driver, strings.Join(settings, ", "))
}

// given describes an app. Its actors have the type of its ID, and are idle after 10 hours.
type given struct {
	id string
	// subscriptions is the app's list in JSON, and resources are added to those of the world.
	subscriptions, resources string
}

const configuration = `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: config}
spec:
  features: [{name: ActorStateTTL, enabled: true}]
  workflow:
    stateRetentionPolicy: {anyTerminal: 168h}
    activityTimeouts: [{name: hang, timeout: 1h}]
    activityRetries: [{name: flaky, maxAttempts: 4, interval: 1h, maxInterval: 24h}]
    activityConcurrencyLimits: [{name: hang, maxConcurrent: 1}, {name: meter, rate: 3/1h, perKey: {rate: 2/3h}}]
    keys: [{name: metered, key: input.tenant}]
    lifecycleEvents: {pubsubname: events, topic: lives, workflows: [announced]}
`

// start starts an app with its sidecar. The app notes each request as "ID PATH".
func (w *world) start(t *testing.T, g given) *rig.Sidecar {
	t.Helper()
	port := rig.ServeApp(t, http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/dapr/config":
			fmt.Fprintf(response, `{"entities": [%q], "actorIdleTimeout": "10h"}`, g.id)
		case r.URL.Path == "/dapr/subscribe":
			fmt.Fprintf(response, "[%s]", g.subscriptions)
		case r.Method != http.MethodOptions:
			body, _ := io.ReadAll(r.Body)
			response.WriteHeader(w.serve(g.id+" "+r.URL.Path, string(body)))
		}
	}))
	m := *w.machine
	m.T = t
	s := m.Start(g.id, rig.Given{AppPort: port, Resources: w.resources + g.resources, Config: configuration, Env: []string{w.api.Env()}})
	s.WaitFor("/v1.0/healthz")
	return s
}

func (w *world) serve(request, body string) int {
	w.mu.Lock()
	h := w.handlers[request]
	w.mu.Unlock()
	status := http.StatusOK
	if h != nil {
		status = h(body)
	}
	if status == http.StatusOK {
		w.note(request)
	}
	return status
}

func (w *world) note(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.got = append(w.got, what)
}

// handle sets the handler for "ID PATH".
func (w *world) handle(request string, h handler) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.handlers[request] = h
}

// take returns and forgets the requests that got 200.
func (w *world) take() (got []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	got, w.got = w.got, nil
	return got
}

func (w *world) advance(t *testing.T, by time.Duration) {
	t.Helper()
	before := w.Offset()
	_, err := w.Jump(t.Context(), by, patience)
	require.NoError(t, err)
	require.Equal(t, by, w.Offset()-before)
}

func (w *world) quiet(t *testing.T) {
	t.Helper()
	require.NoError(t, w.Quiet(t.Context(), patience))
}

// do makes a call that must succeed, and returns the body of its response. Other goroutines may use it.
func do(t *testing.T, s *rig.Sidecar, method, path, body string) string {
	t.Helper()
	a, err := s.Try(method, path, body, "Content-Type: application/json")
	if err != nil || a.Status >= http.StatusMultipleChoices {
		t.Errorf("%s %s: %d %s %v", method, path, a.Status, a.Body, err)
	}
	return strings.TrimSpace(a.Body)
}

// subscriptions returns a subscription with the path /TOPIC for each topic.
func subscriptions(topics ...string) string {
	var all []string
	for _, topic := range topics {
		all = append(all, fmt.Sprintf(`{"pubsubname": "events", "topic": %q, "route": "/%s"}`, topic, topic))
	}
	return strings.Join(all, ",")
}
