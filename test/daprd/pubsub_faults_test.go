package daprd

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// counter is an HTTP app that counts how often it has received each event.
type counter struct {
	mu   sync.Mutex
	seen map[string]int
	path map[string]int
}

func (c *counter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	body, _ := io.ReadAll(r.Body)
	_, data, _ := strings.Cut(string(body), `"data":`)
	data, _, _ = strings.Cut(data, ",")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen[data]++
	c.path[r.URL.Path]++
}

func (c *counter) count() (events, deliveries int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.seen {
		deliveries += n
	}
	return len(c.seen), deliveries
}

// No event is lost whatever changes or fails while the app receives events.
func TestNoEventIsLost(t *testing.T) {
	t.Parallel()
	redis := servers.NewCable(t, servers.Redis(t))
	broker := func(concurrency int, lease string) string {
		return component("pubsub", "pubsub.redis", "redisHost="+redis.Address, "processingTimeout="+lease, "redeliverInterval=200",
			"concurrency="+strconv.Itoa(concurrency), "redisMaxRetries=0")
	}
	app := &counter{seen: map[string]int{}, path: map[string]int{}}
	port := servers.FreePort(t)
	serve := func() *httptest.Server {
		l, err := net.Listen("tcp", "127.0.0.1:"+port)
		require.NoError(t, err)
		server := &httptest.Server{Listener: l, Config: &http.Server{Handler: app, ReadHeaderTimeout: time.Minute}}
		server.Start()
		return server
	}
	server := serve()
	defer func() { server.Close() }()
	s := start(t, "a", rig.Given{Args: []string{"--app-port", port}, Resources: broker(10, "1m")})
	s.write("subscription.yaml", subscriptionYAML("t", "/first", ""))
	s.WaitLog("app is subscribed to the following topics: [[t]]")

	published := 0
	publish := func(n int) {
		t.Helper()
		for range n {
			eventually.True(t, func() bool {
				return s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", strconv.Itoa(published), "Content-Type: application/json").Status == http.StatusNoContent
			}, "the broker comes back")
			published++
		}
	}
	all := func(what string) (twice int) {
		t.Helper()
		eventually.True(t, func() bool {
			events, _ := app.count()
			return events == published
		}, "%s: all events arrive", what)
		_, deliveries := app.count()
		return deliveries - published
	}

	publish(100)
	s.write("subscription.yaml", subscriptionYAML("t", "/second", ""))
	for path := ""; path != "/second"; {
		publish(1)
		all("another route")
		app.mu.Lock()
		if app.path["/second"] > 0 {
			path = "/second"
		}
		app.mu.Unlock()
	}
	require.Zero(t, all("another route"), "events arrived twice")

	publish(100)
	s.write("resources.yaml", broker(5, "1m"))
	publish(100)
	eventually.True(t, func() bool { return len(s.Lines("Component loaded: pubsub")) == 2 }, "the component is replaced")
	publish(100)
	require.Zero(t, all("another version of the component"), "events arrived twice")

	// From here on, events may arrive twice, as they do if a stall outlasts the lease.
	s.write("resources.yaml", broker(5, "1s"))
	eventually.True(t, func() bool { return len(s.Lines("Component loaded: pubsub")) == 3 }, "the component is replaced")
	publish(100)
	server.CloseClientConnections()
	server.Close() // the app ends
	publish(100)
	server = serve()
	twice := all("the app was away")

	publish(100)
	redis.Pull()
	require.Equal(t, http.StatusInternalServerError, s.Call(http.MethodPost, "/v1.0/publish/pubsub/t", `"lost"`).Status)
	redis.Plug()
	publish(100)
	t.Logf("%d events, %d of them twice after the app was away, %d in all", published, twice, all("the broker was away"))
}
