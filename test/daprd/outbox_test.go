package daprd

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// Each saved value is published once, in the form that Dapr's clients expect.
func TestOutbox(t *testing.T) {
	t.Parallel()
	events := make(chan map[string]any, 10)
	port := httpApp(t, func(_ http.ResponseWriter, r *http.Request) {
		var event map[string]any
		if json.NewDecoder(r.Body).Decode(&event) == nil {
			events <- event
		}
	})
	s := start(t, "shop", rig.Given{Args: []string{"--app-port", port}, Resources: component("pubsub", "pubsub.in-memory", "allowedTopics=saved,shopsaved-outbox") +
		component("store", "state.in-memory", "outboxPublishPubsub=pubsub", "outboxPublishTopic=saved") +
		component("second", "state.in-memory", "outboxPublishPubsub=pubsub", "outboxPublishTopic=saved", "outboxInternalTopic=hidden") +
		component("wrong", "state.in-memory", "outboxPublishPubsub=pubsub", "outboxPublishTopic=other") +
		"---\n" + subscriptionYAML("saved", "/saved", "")})
	s.WaitFor("/v1.0/healthz") // this broker forgets what comes before the subscriptions
	transact := func(store, operations string) rig.Answer {
		t.Helper()
		return s.Call(http.MethodPost, "/v1.0/state/"+store+"/transaction", `{"operations":[`+operations+`]}`)
	}
	upsert := func(key, value, more string) string {
		return fmt.Sprintf(`{"operation":"upsert","request":{"key":%q,"value":%s%s}}`, key, value, more)
	}

	require.Equal(t, 204, transact("store", upsert("1", `"2"`, `,"metadata":{"own":"x","id":"no","cloudevent.type":"order"}`)).Status)
	event := rig.Next(t, events)
	require.Equal(t, "2", event["data"])
	require.Contains(t, event["id"], "outbox-")
	for field, want := range map[string]string{"own": "x", "type": "order", "source": "shop", "topic": "saved", "datacontenttype": "text/plain"} {
		require.Equal(t, want, event[field], field)
	}

	// A projection is published, not saved. Deleted keys are not published.
	require.Equal(t, 204, transact("store", upsert("2", `{"a":1}`, "")+","+upsert("2", `{"b":1}`, `,"contentType":"application/json","metadata":{"outbox.projection":"true"}`)+
		`,{"operation":"delete","request":{"key":"1"}}`).Status)
	require.Equal(t, map[string]any{"b": 1.0}, rig.Next(t, events)["data"])
	require.JSONEq(t, `{"a":1}`, s.Call(http.MethodGet, "/v1.0/state/store/2", "").Body)
	require.Equal(t, 204, s.Call(http.MethodGet, "/v1.0/state/store/1", "").Status)

	// If a transaction fails, or its events must not be published, nothing happens.
	failed := transact("store", upsert("3", `1`, `,"metadata":{"outbox.projection":"true"}`))
	require.Contains(t, failed.Body, `no operation saves the key \"3\"`)
	failed = transact("store", upsert("3", `1`, "")+","+upsert("2", `1`, `,"etag":"999"`))
	require.Equal(t, 500, failed.Status)
	failed = transact("wrong", upsert("3", `1`, ""))
	require.Contains(t, failed.Body, "topic other is not allowed for app id shop")
	require.Contains(t, failed.Body, `"errorCode":"ERR_PUBLISH_OUTBOX"`)

	// Messages that somebody else puts into the internal topic have no effect.
	for _, forged := range []string{`{"id":"shop||2"}`, `{"id":"shop||2","specversion":"1.0","data":{"forged":true}}`, `5`} {
		require.Equal(t, 204, s.Call(http.MethodPost, "/v1.0/publish/pubsub/shopsaved-outbox?metadata.rawPayload=true", forged).Status)
	}
	for _, store := range []string{"store", "second"} { // the second one has a topic that the app itself cannot use
		require.Equal(t, 204, transact(store, upsert("4", `"last"`, "")).Status)
		require.Equal(t, "last", rig.Next(t, events)["data"])
	}
	require.JSONEq(t, `{"a":1}`, s.Call(http.MethodGet, "/v1.0/state/store/2", "").Body)
}

// Two projects have the same app ID and the same broker, but each has its own database.
func TestOutboxOfTwoProjects(t *testing.T) {
	t.Parallel()
	broker := component("pubsub", "pubsub.redis", "redisHost="+servers.Redis(t))
	app := &counter{seen: map[string]int{}, path: map[string]int{}}
	server := httptest.NewServer(app)
	defer server.Close()
	start(t, "stock", rig.Given{Args: []string{"--app-port", portOf(server.URL)}, Resources: broker + "---\n" + subscriptionYAML("saved", "/saved", "")})
	project := rig.Given{Resources: broker + component("store", "state.in-memory", "outboxPublishPubsub=pubsub", "outboxPublishTopic=saved")}
	first, second := start(t, "shop", project), start(t, "shop", project)
	const count = 10
	for n := range count {
		s := first
		if n == count-1 {
			s = second
		}
		body := fmt.Sprintf(`{"operations":[{"operation":"upsert","request":{"key":"k","value":%d}}]}`, n)
		require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/store/transaction", body).Status)
	}
	eventually.True(t, func() bool {
		events, _ := app.count()
		return events == count
	}, "all events arrive")
	require.JSONEq(t, `{"keys":["k"]}`, second.Call(http.MethodGet, "/v1.0-alpha1/state/store/keys", "").Body)
}

// fuse connects a sidecar to a server. It kills the sidecar when the server has responded to a certain
// request, before the sidecar gets the response.
type fuse struct {
	address string
	left    atomic.Int64 // requests until then; 0 or less means never
	kill    func()
}

func newFuse(t *testing.T, server string) *fuse {
	t.Helper()
	f := new(fuse)
	f.address = servers.Relay(t, server, func(in, out net.Conn) {
		var blown atomic.Bool
		pass := func(to, from net.Conn, look func()) {
			defer to.Close()
			buf := make([]byte, 64<<10)
			for {
				n, err := from.Read(buf)
				if err != nil {
					return
				}
				look()
				if _, err := to.Write(buf[:n]); err != nil {
					return
				}
			}
		}
		go pass(out, in, func() {
			if f.left.Add(-1) == 0 {
				blown.Store(true)
			}
		})
		go pass(in, out, func() {
			if blown.Load() {
				f.kill()
			}
		})
	})
	return f
}

// Whenever the sidecar is killed, there are both the state and the event, or neither.
func TestOutboxAfterKill(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	const steps = 24
	value := func(n int) string { return fmt.Sprintf(`"%d"`, n) }
	redis := servers.Redis(t)
	broker := func(address string) string {
		return component("pubsub", "pubsub.redis", "redisHost="+address, "processingTimeout=1000", "redeliverInterval=200")
	}
	resources := func(address string) string {
		return broker(address) + component("store", "state.redis", "redisHost="+address, "outboxPublishPubsub=pubsub", "outboxPublishTopic=saved")
	}
	app := &counter{seen: map[string]int{}, path: map[string]int{}}
	server := httptest.NewServer(app)
	defer server.Close()
	start(t, "stock", rig.Given{Args: []string{"--app-port", portOf(server.URL)}, Resources: broker(redis) + "---\n" + subscriptionYAML("saved", "/saved", "")})

	client := goredis.NewClient(&goredis.Options{Addr: redis})
	defer client.Close()
	decided := func() bool { // about all events
		topics, err := client.Keys(t.Context(), "shopsaved-outbox-????????").Result()
		require.NoError(t, err)
		require.Len(t, topics, 1)
		pending, err := client.XPending(t.Context(), topics[0], "shop").Result()
		require.NoError(t, err)
		return pending.Count == 0
	}

	for n := range steps {
		f := newFuse(t, redis)
		s := start(t, "shop", rig.Given{Resources: resources(f.address)})
		f.kill = func() { _ = s.Cmd.Process.Kill() }
		f.left.Store(int64(n + 1))
		_, _ = s.Try(http.MethodPost, "/v1.0/state/store/transaction", fmt.Sprintf(`{"operations":[{"operation":"upsert","request":{"key":"%d","value":%d}}]}`, n, n))
		eventually.True(t, func() bool {
			app.mu.Lock()
			defer app.mu.Unlock()
			return !s.Running() || app.seen[value(n)] > 0 && decided()
		}, "the sidecar ends or publishes the event")
		s.Kill()
	}

	s := start(t, "shop", rig.Given{Resources: resources(redis)})
	var saved []string
	for n := range steps {
		if s.Call(http.MethodGet, fmt.Sprintf("/v1.0/state/store/%d", n), "").Status == http.StatusOK {
			saved = append(saved, value(n))
		}
	}
	t.Logf("saved: %s", saved)
	require.NotEmpty(t, saved)
	require.Less(t, len(saved), steps)
	eventually.True(t, func() bool {
		events, _ := app.count()
		return events >= len(saved)
	}, "all events arrive")
	eventually.True(t, decided, "the sidecar decides about all events")
	app.mu.Lock()
	defer app.mu.Unlock()
	for _, value := range saved {
		require.Contains(t, app.seen, value)
	}
	require.Len(t, app.seen, len(saved), "an event without its state: %v", app.seen)
	t.Logf("deliveries: %v", app.seen)
}
